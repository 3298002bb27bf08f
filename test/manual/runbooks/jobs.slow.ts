/** The advice on jobs and locks in troubleshooting.md. alert-remedies.ts runs that on the key limit. */
import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { until } from '../../support/embedded-cluster.js';
import { owned } from '../../support/processes.js';
import { startWithJobs } from './job-site.js';

t.test('jobs stay waiting', async (t) => {
  const { site, app, summary, follow } = await startWithJobs(t);
  const queue = app.queue();
  const settings = async () => (await follow('Jobs stay waiting', queue))[0]?.[0];
  const untilCompleted = (count: number): Promise<void> =>
    until(`${count} completed jobs`, async () => (await queue.getCompletedCount()) === count);
  const counts = async () => (await summary()).queues[0]?.counts;

  await queue.add('due', {}, { delay: 1 });
  t.match(await site.run('loglog status'), /^bull:jobs +0 +0 +1( +0){4} +[\d.]+ m?s$/m);
  t.match(await settings(), { workers: 0 });
  let gate = Promise.resolve();
  app.worker(
    async ({ name, attemptsMade }) => {
      await gate;
      if (name === 'flaky' && attemptsMade === 0) throw new Error('declined');
    },
    { concurrency: 2, maximumRateLimitDelay: 200 },
  );
  await untilCompleted(1);

  await queue.pause();
  await queue.add('paused', {});
  t.match(await site.run('loglog status'), /^bull:jobs +1 .* paused$/m);
  await queue.resume();
  await untilCompleted(2);

  let open = (): void => {};
  gate = new Promise((resolve) => (open = resolve));
  await queue.setGlobalConcurrency(1);
  for (let count = 0; count < 3; count += 1) await queue.add('slow', {});
  await until('a claim', async () => (await queue.getActiveCount()) === 1);
  t.match([await counts(), await settings()], [{ active: 1 }, { globalConcurrency: 1 }]);
  await queue.removeGlobalConcurrency();
  await until('a saturated worker', async () => (await counts())?.['active'] === 2);
  const added = app.worker(() => gate);
  await until('a claim of the added worker', async () => (await queue.getActiveCount()) === 3);
  open();
  await untilCompleted(5);
  await added.close();

  await queue.setGlobalRateLimit(1, 3_600_000);
  for (let count = 0; count < 2; count += 1) await queue.add('limited', {});
  await untilCompleted(6);
  t.ok(((await settings()) as { rateLimitedMs: number }).rateLimitedMs > 0);
  await queue.removeRateLimitKey();
  await untilCompleted(7);
  await queue.removeGlobalRateLimit();
  await queue.removeRateLimitKey();

  const job = { queueName: 'jobs', data: {} };
  await app.flows().add({ ...job, name: 'parent', children: [{ ...job, name: 'flaky' }] });
  await until('the failure', async () => (await queue.getFailedCount()) === 1);
  t.match(await counts(), { 'waiting-children': 1, failed: 1 });
  await (await queue.getFailed())[0]?.retry();
  await untilCompleted(9);
  t.equal((await summary()).queues[0]?.oldestWaitMs, 0);
});

t.test('a hanging process keeps a job active and a lock held, until it is stopped', async (t) => {
  const { site, app, summary, follow } = await startWithJobs(t);
  const queue = app.queue();
  const { id } = await queue.add('job', {});
  const hanging = fork(new URL('hanging-main.js', import.meta.url), [site.node('n1').address]);
  owned(t, hanging);
  await until('the nested request', async () => (await summary()).locks[0]?.waiters === 1);
  await until('the claim', async () => (await queue.getActiveCount()) === 1);
  const next = app.loglog.locks.request('migrate', () => 'acquired');
  let lastMs = Infinity;
  await until('the lease to rise again', async () => {
    const before = lastMs;
    lastMs = (await summary()).locks[0]?.leaseLeftMs ?? NaN;
    return lastMs > before;
  });
  t.match(await site.run('loglog status'), /^migrate +2 +[\d.]+ m?s$/m);
  t.match(await follow('Jobs stay active', queue), [[id, Date, 'hanging']]);

  hanging.kill('SIGKILL');
  t.equal(await next, 'acquired');
  await sleep(1000);
  t.match(await summary(), { queues: [{ counts: { active: 1 } }] }, 'only a worker recovers it');
  t.same((await summary()).locks, []);

  const stalled: string[] = [];
  const worker = app.worker(async () => {}, { stalledInterval: 200, maxStalledCount: 0 });
  worker.on('stalled', (each) => stalled.push(each));
  await until('the failure', async () => (await queue.getFailedCount()) === 1);
  t.same(stalled, [id]);
  await follow('Stalled jobs', queue);
  await until('the retry', async () => (await queue.getCompletedCount()) === 1);
});
