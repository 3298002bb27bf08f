/** The order of listed jobs, and of calls that take several round trips. */
import type { JobType, Queue } from 'bullmq';
import t from 'tap';
import { application, bulkOf } from './application.js';

async function idsOf(queue: Queue, ...types: string[]): Promise<unknown[]> {
  return (await queue.getJobs(types as JobType[], 0, -1, true)).map(({ id }) => id);
}

t.test('a type without jobs does not reverse the types after it', async (t) => {
  const app = await application(t);
  const queue = app.queue();
  await queue.addBulk(bulkOf(2));
  for (const delay of [1e6, 2e6]) await queue.add('job', {}, { delay });
  t.same(await idsOf(queue, 'paused', 'waiting'), ['1', '2']);
  t.same(await idsOf(queue, 'paused', 'delayed', 'waiting'), ['3', '4', '1', '2']);
});

t.test('children are listed in the order of their IDs', async (t) => {
  const app = await application(t);
  const ids = ['c1', 'c2', 'c3', 'c4'];
  const node = (jobId: string) => ({ name: 'job', queueName: 'jobs', opts: { jobId } });
  const { job } = await app.flows().add({ ...node('p'), children: ids.map(node) });
  const keys = ids.map((id) => `bull:jobs:${id}`);
  t.same((await job.getDependencies()).unprocessed, keys);
  t.same((await job.getDependencies({ unprocessed: {} })).unprocessed, keys);
  const { items } = await app.queue().getDependencies('p', 'pending', 0, -1);
  t.same(
    items.map(({ id }) => id),
    keys,
  );
});

t.test('drain leaves a job that is added before it has resolved', async (t) => {
  const app = await application(t);
  const queue = app.queue();
  await queue.addBulk(bulkOf(2));
  await Promise.all([
    queue.drain(),
    queue.add('job', {}),
    queue.drain(),
    queue.add('job', {}, { lifo: true }),
  ]);
  t.same(await idsOf(queue, 'waiting'), ['4']);
});

t.test('later calls, and close, wait for all parts of a bulk', async (t) => {
  const app = await application(t);
  const producer = app.queue();
  await producer.waitUntilReady();
  const bulk = producer.addBulk(bulkOf(3, 'x'.repeat(3 * 2 ** 20)));
  const [later, count] = [producer.add('later', {}), producer.count()];
  await producer.close();
  t.same([(await bulk).length, (await later).id], [3, '4']);
  t.equal(await count, 4);
});

t.test('a read does not see the calls after it', async (t) => {
  const queue = (await application(t)).queue();
  await queue.addBulk(bulkOf(2));
  const counts = [];
  for (let round = 0; round < 20; round += 1) {
    counts.push(queue.getBackend().getCounts(['waiting']));
    void queue.getBackend().remove(String(round + 1), false);
  }
  t.same((await Promise.all(counts)).slice(0, 4), [[2], [1], [0], [0]]);
});

t.test('a job is returned before the rate limit that its claim has reached', async (t) => {
  const app = await application(t);
  await app.queue().addBulk(bulkOf(3));
  const worker = app.worker(null, { limiter: { max: 2, duration: 60_000 } });
  const first = await worker.getNextJob('a');
  const backend = worker.getBackend();
  const order: string[] = [];
  await Promise.all([
    backend.moveToCompleted(first as never, 1, false, 'a', true).then(() => order.push('job')),
    backend.moveToActive('b').then(() => order.push('limit')),
  ]);
  t.same(order, ['job', 'limit']);
});
