/** BullMQ while the job store refuses commands for disk space. operations.slow.ts uses a real volume. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Job } from 'bullmq';
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { quiet } from '../../common/logger.js';
import { RecordReplica } from '../../records/service/record-replica.js';
import type { SpaceDemand } from '../../records/service/space-demand.js';
import { decodeDemand, encodeDemand } from '../../records/service/space-demand.js';
import { until } from '../support/embedded-cluster.js';
import { application, bulkOf } from './application.js';

t.test('a relayed demand keeps its kind, and roughly its size', async (t) => {
  const relayed = (demand?: SpaceDemand) => decodeDemand(encodeDemand(demand));
  t.equal(relayed(), undefined);
  for (const use of ['work', 'claim', 'result'] as const)
    t.same(relayed({ use, expectedBytes: 0 }), { use, expectedBytes: 0 });
  t.equal(relayed({ use: 'claim', expectedBytes: 1e6 })?.expectedBytes, 2 ** 20 - 1);
  t.same([decodeDemand(0), decodeDemand(1)?.use], [undefined, 'work'], 'as 0.5.0 sends them');
});

t.test('while space is short', async (t) => {
  /** The kinds of demand that are refused. */
  let refused: readonly SpaceDemand['use'][] = [];
  const refusals: SpaceDemand[] = [];
  let renewals = 0;
  const { write } = Object.getOwnPropertyDescriptors(RecordReplica.prototype);
  t.teardown(() => void Object.defineProperty(RecordReplica.prototype, 'write', write));
  RecordReplica.prototype.write = async function (command, demand) {
    if (command.includes('"extendLocks"')) renewals += 1;
    if (demand === undefined || !refused.includes(demand.use))
      return write.value?.call(this, command, demand) ?? { outcomes: [] };
    refusals.push(demand);
    return { noSpace: 'not enough disk space' };
  };
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const app = await application(t, { temporary: true, thread: false, logger });
  const queue = app.queue();
  t.beforeEach(async () => {
    await queue.obliterate({ force: true });
    refused = [];
    refusals.length = 0;
  });

  await t.test('a worker stores its result, claims nothing, and resumes', async (t) => {
    await queue.addBulk(bulkOf(3));
    const worker = app.worker(async ({ id }) => {
      if (id === '1') refused = ['work', 'claim'];
      return 'x'.repeat(1000);
    });
    worker.on('error', (error) => t.error(error));
    await until('two refused claims', () => refusals.length >= 2);
    t.has(await queue.getJobCounts(), { completed: 1, active: 0, waiting: 2 });
    t.same(refusals.slice(0, 2), [
      { use: 'claim', expectedBytes: 1023 }, // 1,002, as it is relayed
      { use: 'claim', expectedBytes: 0 },
    ]);
    t.ok(warnings.includes('job workers are waiting for disk space'));
    refused = [];
    await until('the other jobs', async () => (await queue.getCompletedCount()) === 3);
    await worker.close();
  });

  await t.test('a result waits in order, and keeps its lock', async (t) => {
    const { id = '' } = await queue.add('job', {});
    let runs = 0;
    const writes: Promise<unknown>[] = [];
    const run = async (job: Job) => {
      runs += 1;
      refused = ['work', 'claim', 'result'];
      writes.push(job.updateProgress(50), job.log('row'), job.updateData({ step: 2 }));
      return 'result';
    };
    const worker = app.worker(run, { lockDuration: 2000, stalledInterval: 100 });
    worker.on('error', (error) => t.error(error));
    const completed = once(worker, 'completed');
    renewals = 0;
    await until('the first lock has run out', () => renewals > 5);
    t.equal(await queue.getJobState(id), 'active');
    refused = [];
    await Promise.all([completed, ...writes]);
    t.has(await queue.getJob(id), { returnvalue: 'result', progress: 50, data: { step: 2 } });
    t.same([runs, (await queue.getJobLogs(id)).logs], [1, ['row']]);
    await worker.close();
  });

  await t.test('other calls fail at once, or free space', async (t) => {
    const [first, second] = await queue.addBulk(bulkOf(4));
    assert.ok(first && second);
    refused = ['work', 'claim', 'result'];
    const calls = [
      queue.add('job', {}),
      queue.upsertJobScheduler('scheduler', { every: 1000 }),
      queue.setGlobalConcurrency(1),
      first.log('row'),
      first.updateData({}),
      first.updateProgress(1),
    ];
    const removed = second.remove();
    for (const outcome of await Promise.allSettled(calls))
      t.has(outcome, { reason: { code: 'RESOURCE_EXHAUSTED', outcome: 'none' } });
    await removed;
    t.same(await queue.clean(0, 1, 'wait'), ['1']);
    await queue.drain();
    t.ok((await queue.trimEvents(0)) > 0);
    t.equal(await queue.count(), 0);
    t.equal(await app.loglog.locks.request('name', () => 'held'), 'held');
  });

  await t.test('a job that ends during its renewal has not lost its lock', async (t) => {
    await queue.add('job', {});
    const worker = app.worker(null, { autorun: false });
    const job = await worker.getNextJob('token');
    const overtaken = deferred<void>();
    const unhindered = Object.getOwnPropertyDescriptors(RecordReplica.prototype).write;
    RecordReplica.prototype.write = async function (command, demand) {
      if (command.includes('"extendLocks"')) await overtaken.promise;
      return unhindered.value?.call(this, command, demand) ?? { outcomes: [] };
    };
    const extended = job.extendLock('token', 30_000);
    await job.moveToCompleted('result', 'token', false);
    overtaken.resolve();
    t.equal(await extended, 1);
    await worker.close();
  });
});
