/** What the command line and the console list of queues, jobs, keys and locks, on a simulated cluster. */
import { Inspector, itemsOf } from '../../records/inspector.js';
import type { Listing } from '../../records/inspector.js';
import { callOf } from '../../records/service/record-client.js';
import { Endpoint } from '../../records/service/endpoint.js';
import { isUnknown } from '../../records/service/protocol.js';
import { queue } from './job-cluster.js';
import { simulated } from './simulated.js';

async function all<Item>(page: (after?: string) => Promise<Listing<Item>>): Promise<Item[]> {
  const items: Item[] = [];
  for await (const item of itemsOf(page)) items.push(item);
  return items;
}

const numbers = (count: number) => Array.from({ length: count }, (_, index) => index + 1);

simulated('it does not create the machine', async (t, jobs) => {
  const inspector = new Inspector(jobs.cluster.client());
  const pages = [inspector.listKeys(''), inspector.listQueues(), inspector.listLocks()];
  for (const page of await Promise.all(pages)) t.same(page.items, []);
  t.same([await inspector.key('k'), await inspector.job(queue, '1')], [undefined, undefined]);
  t.same(
    jobs.ids.map((id) => jobs.storeOf(id)),
    [undefined, undefined, undefined],
  );
});

simulated('a command cannot run a query', async (t, jobs) => {
  const endpoint = new Endpoint(jobs.cluster.client(), new AbortController().signal);
  const calls = ['listQueues', 'listLocks', 'keyChanges'].map((name) => [name, { prefix: '' }]);
  const command = Buffer.from(JSON.stringify({ session: 's', sequence: 1, calls }));
  const reply = await endpoint.write(command, undefined, 30_000);
  t.same('outcomes' in reply && reply.outcomes.map(isUnknown), [true, true, true]);
});

simulated('it pages through queues and jobs, and repairs them', async (t, jobs) => {
  const app = jobs.outside();
  const inspector = new Inspector(jobs.cluster.client());
  await app.add(...numbers(120).map((number) => ({ queue: `other:${1000 + number}` })));
  await app.add(...numbers(1250).map(() => ({})));
  const queues = await all((after) => inspector.listQueues('other:', after));
  t.same(
    queues.map(({ name }) => name),
    numbers(120).map((number) => `other:${1000 + number}`),
  );
  t.equal(await inspector.queue('other:100'), undefined, 'a prefix of a name is no queue');

  const idsIn = async (state: 'waiting' | 'failed') =>
    (await all((after) => inspector.listJobs(queue, state, after))).map(({ id }) => Number(id));
  t.same(await idsIn('waiting'), numbers(1250));
  const failure = { reason: 'é'.repeat(300), stacktrace: '["Error: one","Error: two"]' };
  for (const id of numbers(101).map(String)) {
    await app.claim('token', 60_000);
    const request = { queue, id, token: 'token', nowMs: app.clock.wallMs(), keep: {} };
    await app.write('finish', { ...request, state: 'failed', failure });
  }
  t.same(await idsIn('failed'), numbers(101).reverse());
  t.equal((await inspector.listJobs(queue, 'failed')).items[0]?.failedReason?.length, 201);
  await Promise.all(
    numbers(102).map((row) => app.write('addLog', { queue, id: '1', row: `${row}` })),
  );
  const job = await inspector.job(queue, '1');
  t.has(job, { failedReason: failure.reason, attemptsMade: 1, logCount: 102, children: 0 });
  t.same(
    [job?.stacktrace, job?.logs.at(0), job?.logs.at(-1)],
    [['Error: one', 'Error: two'], '3', '102'],
  );

  await inspector.retryJob(job as never);
  await t.rejects(inspector.retryJob(job as never), { code: 'CONDITION_FAILED' });
  t.equal(await inspector.retryFailedJobs(queue), 100);
  t.same(await idsIn('failed'), []);
  const running = await app.claim('token', 60_000);
  await t.rejects(inspector.removeJob(queue, String(running)), { message: /is running/ });
  const askedMs = app.clock.wallMs();
  await app.sleep(10);
  await app.add({});
  t.equal(await inspector.removeJobs(queue, 'waiting', askedMs), 1249);
  t.same(await idsIn('waiting'), [1251]);
});

simulated('it names the processes of locks, while they run', async (t, jobs) => {
  const [holder, waiter] = [jobs.outside(), jobs.outside()];
  const inspector = new Inspector(jobs.cluster.client());
  const forever = () => new Promise(() => {});
  const request = (process: typeof holder, name: string) =>
    void process.locks.request(name, { leaseMs: 120_000 }, forever);
  await new Promise(
    (held) => void holder.locks.request('a/', { leaseMs: 120_000 }, () => (held(0), forever())),
  );
  for (const _ of numbers(25)) request(waiter, 'a/');
  for (const number of numbers(150)) request(holder, `b/${number}`);
  await holder.locks.request('released', () => {});
  await holder.jobs.locks.send(callOf('requestLock', { name: 'expired', leaseMs: 1 }));
  await holder.sleep(50);
  const [lock] = (await inspector.listLocks('a')).items;
  t.has(lock, {
    name: 'a/',
    waiterCount: 25,
    holder: { process: { program: 'process_1', pid: 1 } },
  });
  t.same(
    lock?.waiters.map(({ process }) => process?.program),
    Array(20).fill('process_2'),
  );
  const names = (await all((after) => inspector.listLocks('', after))).map(({ name }) => name);
  t.same(names, ['a/', ...numbers(150).map((number) => `b/${number}`)]);
  jobs.kill(holder);
  await waiter.sleep(31_000);
  t.equal((await inspector.listLocks('a')).items[0]?.holder.process, undefined);
});

simulated('a list of keys has their sizes, and their values only on request', async (t, jobs) => {
  const inspector = new Inspector(jobs.cluster.client());
  await inspector.keys.set('a', 'é'.repeat(1000));
  await inspector.keys.set('b', Buffer.alloc(1000));
  const { items } = await inspector.listKeys('');
  t.has(items, [
    { json: '', bytes: 2002 },
    { base64: '', bytes: 1000 },
  ]);
  t.has((await inspector.listKeys('', undefined, true)).items, [
    { json: `"${'é'.repeat(1000)}"`, bytes: 2002 },
    { base64: Buffer.alloc(1000).toString('base64'), bytes: 1000 },
  ]);
});
