/** Jobs that must outlast the log entries that added them. */
import type { Queue } from 'bullmq';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import type { Application } from './application.js';
import { bulkOf } from './application.js';
import { machineLog } from '../support/machine-log.js';

/** Adds waiting, prioritized and delayed jobs. */
export async function addBacklog(queue: Queue): Promise<void> {
  const options = [{}, { priority: 3 }, { delay: 3_600_000 }];
  await queue.addBulk(
    options.flatMap((opts) =>
      Array.from({ length: 20 }, (_, index) => ({ name: 'job', data: { index }, opts })),
    ),
  );
}

/** The jobs of each state, in order. */
export function backlogOf(queue: Queue): Promise<unknown[][]> {
  const jobsIn = async (state: 'waiting' | 'prioritized' | 'delayed') =>
    (await queue.getJobs(state)).map((job) => job.asJSON());
  return Promise.all([jobsIn('waiting'), jobsIn('prioritized'), jobsIn('delayed')]);
}

export function nextFence({ loglog }: Application): Promise<number> {
  return loglog.locks.request('name', ({ fence }) => fence);
}

/** Adds and removes large jobs until no node has the present end of the log on its disk. */
export async function churnUntilReclaimed(
  client: Client,
  scratch: Queue,
  log = machineLog(client),
): Promise<void> {
  const { end } = await log.end();
  await until(`the removal of offset ${end}`, async () => {
    await scratch.addBulk(bulkOf(2, 'x'.repeat(200_000)));
    await scratch.drain();
    await sleep(200);
    const { nodes } = await log.status();
    return nodes.every(
      (node) => node.reachable && (node.archive?.localOffset ?? node.firstOffset) > end,
    );
  });
}
