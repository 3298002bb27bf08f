/** BullMQ on one Redis with `appendfsync always`. It does not wait for replicas, so none are started. */
import { Queue, Worker } from 'bullmq';
import { syncedRedis } from '../jobs/backends.js';
import { versionOf } from '../servers.js';
import type { QueueSystem } from './queue.js';
import { concurrency, countdown, job } from './queue.js';

const jobsPerCall = 1000;

export const bullmqQueue: QueueSystem = {
  title: 'BullMQ, one Redis',
  isSlow: true,
  isInstalled: async () => (await versionOf('redis-server', ['--version'])) !== undefined,
  async start(directory, scope) {
    const backend = await syncedRedis.start(directory, (stop) => scope.defer(stop));
    if (backend === undefined) throw new Error('redis-server is not installed');
    const { connection } = backend;
    const queue = new Queue('jobs', { connection });
    scope.defer(() => queue.close());
    return {
      async fill(count) {
        for (let left = count; left > 0; left -= jobsPerCall) {
          const length = Math.min(left, jobsPerCall);
          await queue.addBulk(
            Array.from({ length }, () => ({
              name: 'job',
              data: job,
              opts: { removeOnComplete: true },
            })),
          );
        }
      },
      async drain(count) {
        const { done, tick } = countdown(count);
        const worker = new Worker('jobs', async () => {}, { connection, concurrency });
        scope.defer(() => worker.close());
        worker.on('completed', tick);
        await done;
        await worker.pause(true);
      },
    };
  },
};
