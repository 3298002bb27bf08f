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
  t.ok((await count) >= 3);
});
