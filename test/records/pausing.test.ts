/** A worker that is resumed before its loop has ended. A failure of these tests freezes the process. */
import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Queue, Worker } from 'bullmq';
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { application } from './application.js';

async function completes(worker: Worker, queue: Queue): Promise<unknown> {
  const completed = once(worker, 'completed');
  await queue.add('later', {});
  const [, result] = await completed;
  return result;
}

t.test('a worker continues after pause and resume', async (t) => {
  const app = await application(t);
  const queue = app.queue();

  await t.test('in the same turn of the event loop', async (t) => {
    const worker = app.worker(async ({ name }) => name);
    worker.on('error', (error) => t.error(error));
    await once(worker, 'drained');
    for (let round = 0; round < 3; round += 1) {
      void worker.pause();
      void worker.resume();
      t.equal(await completes(worker, queue), 'later');
    }
    await worker.pause();
    await queue.add('paused', {});
    t.equal(await queue.getWaitingCount(), 1, 'a later pause has its effect');
    await worker.close();
    await queue.drain();
  });

  await t.test('while pause waits for a job', async (t) => {
    const release = deferred<void>();
    const run = async ({ name }: { name: string }) => (name === 'slow' ? release.promise : name);
    const worker = app.worker(run, { concurrency: 2 });
    worker.on('error', (error) => t.error(error));
    await Promise.all([once(worker, 'active'), queue.add('slow', {})]);
    void worker.pause();
    await nextTurn();
    await worker.resume();
    t.equal(await completes(worker, queue), 'later');
    release.resolve();
    await worker.close();
    t.equal(await queue.getActiveCount(), 0);
  });

  await t.test('a reader of events whose waits end at once lets timers run', async (t) => {
    const events = app.events({ blockingTimeout: Number.MIN_VALUE });
    await events.waitUntilReady();
    await nextTurn();
    t.equal(await queue.getWaitingCount(), 0);
    await events.close();
  });
});
