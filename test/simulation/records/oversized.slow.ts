/** Values that Redis would store, and that exceed a limit here. */
import type { Job } from 'bullmq';
import t from 'tap';
import { dataBytesMax, fieldBytesMax } from '../../../records/core/limits.js';
import { LogLogError } from '../../../proto/errors.js';
import { until } from '../../support/embedded-cluster.js';
import { application, bulkOf } from '../../records/application.js';

t.test('a handler that exceeds a limit runs once, whatever its attempts', async (t) => {
  const app = await application(t);
  const [queue, other, flows] = [app.queue(), app.queue('other'), app.flows()];
  const large = 'x'.repeat(dataBytesMax);
  const handlers: Record<string, (job: Job) => Promise<unknown>> = {
    returnValue: async () => Buffer.alloc(1_100_000),
    'a result beyond one entry': async () => large.repeat(4),
    progress: (job) => job.updateProgress({ large }),
    data: (job) => job.updateData(large),
    add: () => other.add('job', large),
    'a later part of a bulk': () => other.addBulk([...bulkOf(1), ...bulkOf(1, large)]),
    flow: () => flows.add({ name: 'job', queueName: 'other', data: large }),
    scheduler: () => other.upsertJobScheduler('s', { every: 1000 }, { data: large }),
  };
  const runs: string[] = [];
  const errors: unknown[] = [];
  app
    .worker(async (job) => (runs.push(job.name), handlers[job.name]?.(job)))
    .on('error', () => {})
    .on('failed', (_, error) => errors.push(error instanceof LogLogError && error.code));
  const names = Object.keys(handlers);
  await queue.addBulk(names.map((name) => ({ name, data: {}, opts: { attempts: 3 } })));
  await until('the failures', async () => (await queue.getFailedCount()) === names.length);
  t.same(runs, names);
  t.same(new Set(errors), new Set(['INVALID_ARGUMENT']));
  for (const { name, failedReason } of await queue.getFailed())
    t.match(failedReason, /at most \d+ bytes/, name);
});

t.test('a long log row or failure reason is truncated, and says so', async (t) => {
  const app = await application(t);
  const queue = app.queue();
  await queue.add('job', {});
  const job = (await app.worker(null).getNextJob('token')) as Job;
  const fitting = 'x'.repeat(fieldBytesMax);
  for (const row of [fitting, 'x'.repeat(200_000), `x${'😀'.repeat(50_000)}`]) await job.log(row);
  const { logs } = await queue.getJobLogs('1');
  t.ok(logs[0] === fitting, 'a row at the limit is whole');
  t.same(
    logs.slice(1).map((row) => row.replace(/^x+(😀)*/u, '')),
    ['... [truncated from 200000 bytes]', '... [truncated from 200001 bytes]'],
  );
  t.ok(logs.every((row) => Buffer.byteLength(row) > fieldBytesMax - 4));
  await job.moveToFailed(new Error('x'.repeat(200_000)), 'token');
  const failed = await queue.getJob('1');
  t.equal(failed?.failedReason.replace(/^x+/, ''), '... [truncated from 200000 bytes]');
  t.match(failed?.stacktrace?.[0]?.slice(-40), /\[truncated from \d+ bytes\]$/);
});
