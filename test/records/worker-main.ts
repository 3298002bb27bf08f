/** A worker process of `processes.slow.ts`: node worker-main.js ADDRESS... It reports each job that it starts or completes. */
import { setDefaultBackendFactory, Worker } from 'bullmq';
import { setTimeout as sleep } from 'node:timers/promises';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';

export interface Report {
  readonly event: 'started' | 'completed';
  readonly id: string;
  readonly token: string;
}

const report = (message: Report) => process.send?.(message);
const loglog = await open({ cluster: process.argv.slice(2), logger: quiet });
setDefaultBackendFactory(await createBackend(loglog));
const timing = { lockDuration: 2000, stalledInterval: 500, maxStalledCount: 1000 };
const worker = new Worker<number, string>(
  'work',
  async ({ id = '' }, token = '') => {
    report({ event: 'started', id, token });
    await sleep(200);
    return token;
  },
  { connection: {}, concurrency: 20, ...timing },
);
worker.on('completed', ({ id = '' }, token) => report({ event: 'completed', id, token }));
// A lost lock is reported as an error.
worker.on('error', () => {});
process.on('disconnect', () => process.exit());
