/** Three embedded instances, one of which loses its data after the log has shrunk. Each serves jobs from its own store. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import type { NodePlan } from '../../cli/serve/local-cluster.js';
import { planNodes } from '../../cli/serve/local-cluster.js';
import { quiet } from '../../common/logger.js';
import type { OpenOptions } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Application } from './application.js';
import { application } from './application.js';
import { addBacklog, backlogOf, churnUntilReclaimed, nextFence } from './backlog.js';

type Three<Item> = [Item, Item, Item];

async function startThree(t: Test, more: OpenOptions = {}) {
  const plans = planNodes(await temporaryDirectory(t), await freeBasePort(3), 3) as Three<NodePlan>;
  const peers = Object.fromEntries(plans.map(({ id, peerAddress }) => [id, peerAddress]));
  const common = { peers, segmentBytesMax: 256 * 1024, logger: quiet, ...more };
  const start = ({ id, directory, address }: NodePlan): Promise<Application> =>
    application(t, { ...common, id, directory, listen: address });
  const instances = (await Promise.all(plans.map(start))) as Three<Application>;
  return { plans, start, instances };
}

async function completesWaitingJobs(t: Test, instance: Application): Promise<void> {
  const queue = instance.queue();
  instance.worker(async () => {});
  await until('the jobs', async () => (await queue.getCompletedCount()) === 40);
  t.match(await queue.getJobCounts(), { waiting: 0, prioritized: 0, failed: 0, delayed: 20 });
}

t.test('a node with a replaced disk has the jobs and the held lock', async (t) => {
  const { plans, start, instances } = await startThree(t);
  const [first, , lost] = instances;
  const queue = first.queue();
  await addBacklog(queue);
  const backlog = await backlogOf(queue);
  const { replaced, fence, waiter } = await first.loglog.locks.request('name', async (lock) => {
    await churnUntilReclaimed(first.loglog.client, first.queue('scratch'));
    await lost.close();
    await rm(plans[2].directory, { recursive: true });
    const replaced = await start(plans[2]);
    t.same(await backlogOf(replaced.queue()), backlog);
    t.equal(await replaced.loglog.locks.request('name', { ifAvailable: true }, (it) => it), null);
    t.notOk(lock.signal.aborted);
    return { replaced, fence: lock.fence, waiter: nextFence(replaced) };
  });
  const second = await waiter;
  t.ok(second > fence);
  await first.close();
  t.ok((await nextFence(replaced)) > second, 'also when the quorum needs the new node');
  await completesWaitingJobs(t, replaced);
});

t.test(
  'deleted job stores are rebuilt after segments were evicted',
  { skip: atQuickSize },
  async (t) => {
    const archive = pathToFileURL(await temporaryDirectory(t)).href;
    const { plans, start, instances } = await startThree(t, { archive, archiveIntervalMs: 1000 });
    const [first, , third] = instances;
    const queue = first.queue();
    await addBacklog(queue);
    const backlog = await backlogOf(queue);
    const fence = await nextFence(first);
    await churnUntilReclaimed(first.loglog.client, first.queue('scratch'));
    const removeStore = ({ directory }: NodePlan) =>
      rm(join(directory, 'jobs'), { recursive: true });

    await third.close();
    await removeStore(plans[2]);
    const rebuilt = await start(plans[2]);
    t.same(await backlogOf(rebuilt.queue()), backlog, 'on one node');

    await Promise.all([...instances, rebuilt].map((instance) => instance.close()));
    await Promise.all(plans.map(removeStore));
    const restarted = (await Promise.all(plans.map(start))) as Three<Application>;
    for (const instance of restarted) t.same(await backlogOf(instance.queue()), backlog, 'on all');
    t.ok((await nextFence(restarted[0])) > fence);
    await completesWaitingJobs(t, restarted[0]);
  },
);
