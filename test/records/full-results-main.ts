/**
 * Job results fill a small volume: node full-results-main.js DIRECTORY JOBS CONCURRENCY [client]. With `client`, BullMQ
 * reaches the node through the network.
 */
import assert from 'node:assert/strict';
import { localHost } from '../../cli/serve/local-cluster.js';
import { quiet } from '../../common/logger.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { application, bulkOf } from './application.js';

const [directory = '', count, concurrency, mode] = process.argv.slice(2);
const t = { teardown() {} };
const result = 'x'.repeat(2 ** 20);
const jobCount = Number(count);
const patienceMs = 600_000;

const warnings: string[] = [];
const warn = (_: object, message: string): void => void warnings.push(message);
const logger = { ...quiet, warn, error: warn };
const listen = `${localHost}:${await freeBasePort(1)}`;
const node = await application(t, { directory, listen, logger });
const app = mode === 'client' ? await application(t, { cluster: [listen], logger }) : node;
const queue = app.queue();
await queue.addBulk(bulkOf(jobCount).map((job) => ({ ...job, opts: { removeOnComplete: 1000 } })));

const started: string[] = [];
let completed = 0;
const run = async ({ id = '' }: { id?: string }): Promise<string> => (started.push(id), result);
const worker = app.worker(run, { concurrency: Number(concurrency) });
const errors: unknown[] = [];
worker.on('completed', () => (completed += 1)).on('error', (error) => errors.push(error));

const isStopped = (): boolean => warnings.includes('job workers are waiting for disk space');
await until('the workers stop', isStopped, patienceMs);
await assert.rejects(
  async () => {
    for (;;) await app.queue('other').add('job', result);
  },
  { code: 'RESOURCE_EXHAUSTED', message: /queue\.clean\(\)/ },
);
console.log(`the workers stopped after ${completed} of ${started.length} started jobs`);
assert.ok(completed > 5 && completed < jobCount);
await app.queue('other').obliterate();

const verified = new Set<string>();
await until(
  'every result has been read and removed',
  async () => {
    const jobs = await queue.getCompleted();
    for (const job of jobs) assert.ok(job.returnvalue === result);
    for (const { id = '' } of jobs) verified.add(id);
    await jobs.pop()?.remove();
    // `clean` begins with the oldest timestamp, and a result that commits later may have an earlier one.
    const counts = await queue.getJobCounts('active', 'completed');
    const isSettled = counts['active'] === 0 && counts['completed'] === jobs.length;
    if (isSettled && jobs.length > 0) await queue.clean(0, jobs.length);
    // The events keep up to 32 MiB of results.
    await queue.trimEvents(0);
    return verified.size === jobCount;
  },
  patienceMs,
);
assert.deepEqual([started.length, new Set(started).size, errors], [jobCount, jobCount, []]);
assert.deepEqual(
  warnings.filter((message) => /read-only|disk is full/.test(message)),
  [],
);
await queue.obliterate();
await app.close();
await node.close();
