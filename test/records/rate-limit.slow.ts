/** BullMQ's limiter while claims are slower than its rate. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { application, bulkOf } from './application.js';

t.test('a worker with many free slots starts at most max jobs together', async (t) => {
  const app = await application(t);
  const queue = app.queue();
  await queue.addBulk(bulkOf(40));
  let [started, inThisTurn, most] = [0, 0, 0];
  const handler = async (): Promise<void> => {
    started += 1;
    most = Math.max(most, (inThisTurn += 1));
    setImmediate(() => (inThisTurn = 0));
    await until('all jobs have started', async () => started === 40);
  };
  // Five commits take longer than this window.
  app.worker(handler, { concurrency: 40, limiter: { max: 5, duration: 1 } });
  await until('the jobs', async () => (await queue.getCompletedCount()) === 40);
  t.ok(most <= 5, `${most} jobs started together`);
});

t.test('finished jobs do not count against the jobs that start together', async (t) => {
  const app = await application(t);
  await app.queue().addBulk(bulkOf(6));
  const limiter = { max: 2, duration: 1 };
  const worker = app.worker(async () => {}, { autorun: false, concurrency: 5, limiter });
  for (let id = 1; id <= 6; id += 1) {
    const job = await worker.getNextJob('token', { block: false });
    t.equal(job?.id, String(id));
    await job?.moveToCompleted(undefined, 'token', false);
    await sleep(5);
  }
});
