/** Commands delete what they announce, and no last copy. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { FlowJob } from 'bullmq';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application } from '../records/application.js';
import { resultOf, Shell } from './shell.js';

const shell = new Shell();

t.test('trim deletes the entries, and keeps the only copy of the keys', async (t) => {
  const directory = await temporaryDirectory(t);
  const options = { directory, segmentBytesMax: 2 ** 18, logger: quiet };
  const data = ['--data', directory];
  const app = await application(t, options);
  const { client, keys } = app.loglog;
  await keys.set('session', 'ada');
  for (let count = 0; count < 12; count += 1) await client.append(Buffer.alloc(2 ** 16));
  t.ok((await shell.json('trim', 'end', ...data)).firstOffset > 2 ** 18);

  const machines = ['--log', '_machines', ...data];
  for (let count = 0; count < 12; count += 1) await keys.set('filler', Buffer.alloc(2 ** 16));
  await until(
    'a snapshot',
    async () => ((await client.cursor('machine/loglog/jobs').position()) ?? 0) > 2 ** 18,
  );
  const { status, stderr } = await shell.run(['trim', 'end', ...machines]);
  t.equal(status, 6);
  t.match(stderr, /cursor "machine\/.* the highest allowed offset is \d+/);
  t.match((await shell.run(['trim', '99999999', ...machines])).stderr, 'OFFSET_BEYOND_END');
  const refused = await shell.run(['trim', 'end', '--json', ...machines]);
  await shell.output(['trim', String(JSON.parse(refused.stderr).error.end), ...machines]);
  await app.close();
  for (const store of ['streams', 'jobs']) await rm(join(directory, store), { recursive: true });
  const rebuilt = await application(t, options);
  t.equal((await rebuilt.loglog.keys.get('session'))?.value, 'ada');
  await rebuilt.close();
});

t.test('jobs remove counts ancestors and descendants', async (t) => {
  const directory = await temporaryDirectory(t);
  const app = await application(t, { directory });
  const [queue, flows] = [app.queue(), app.flows()];
  const job = (name: string, ...children: FlowJob[]): FlowJob => ({
    name,
    queueName: 'jobs',
    opts: { jobId: name },
    children,
  });
  const elsewhere = { name: 'sibling', queueName: 'other' };
  const remove = ['jobs', 'remove', 'jobs', '--data', directory];
  const failAll = async (count: number): Promise<void> => {
    const worker = app.worker(() => Promise.reject(new Error('declined')));
    await until('the failures', async () => (await queue.getFailedCount()) === count);
    await worker.close();
  };
  const check = async (selection: string, announced: string, removed: number): Promise<void> => {
    const before = await queue.getJobCountByTypes();
    t.match((await shell.run([...remove, selection])).stderr, `removing ${announced} of queue`);
    t.same(await shell.json(...remove, selection, '--yes'), { removed });
    t.equal(before - (await queue.getJobCountByTypes()), removed);
  };
  await flows.add(job('a', job('b', job('c'), job('d'))));
  await check('a', '4 jobs (including 3 descendants)', 4);
  await flows.add(job('z', job('y', job('x'))));
  await check('--waiting', '3 jobs', 3);
  await flows.addBulk([job('e', job('f', job('g'))), job('kept', job('h'), elsewhere)]);
  await failAll(2);
  await check('--failed', '4 jobs (including 2 waiting ancestors)', 4);
  t.equal(await queue.getJobState('kept'), 'waiting-children');

  const { children } = await flows.add(job('i', job('j'), elsewhere));
  await failAll(1);
  const terminal = { NODE_OPTIONS: '--import=data:text/javascript,process.stdin.isTTY=true' };
  const asking = shell.start([...remove, '--failed'], terminal);
  const result = resultOf(asking);
  await new Promise((resolve) => asking.stderr.once('data', resolve));
  await app.queue('other').remove(children?.[1]?.job.id ?? '');
  asking.stdin.end('jobs\n');
  t.match(await result, { status: 6, stderr: /Removing 1 job of.*more parents/ });
  t.equal(await queue.getJobState('i'), 'waiting-children');
  await app.close();
});
