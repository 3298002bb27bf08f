/** What the backend adds to BullMQ's behavior, which differential.slow.ts compares with Redis. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Job } from 'bullmq';
import type { Test } from 'tap';
import t from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { dataBytesMax, resultBytesMax, stepsMax } from '../../records/core/limits.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application, bulkOf } from './application.js';
import { machineLog } from '../support/machine-log.js';

t.test('an application without jobs has neither their machine nor their store', async (t) => {
  const directory = await temporaryDirectory(t);
  await using loglog = await open({ directory, handleSignals: false });
  await loglog.streams.create('orders');
  t.equal(await loglog.client.cursor('machine/loglog/jobs').position(), undefined);
  t.notOk(existsSync(join(directory, 'jobs')));
  await t.rejects(createBackend(Promise.resolve(loglog) as never), { message: /await open/ });
});

t.test('jobs survive a restart, also without the store', async (t) => {
  const directory = await temporaryDirectory(t);
  const data = { text: `\ud800é${'x'.repeat(dataBytesMax - 100)}` };
  const first = await application(t, { directory });
  const { id = '' } = await first.queue().add('large', data, { priority: 3 });
  await first.close();
  for (const isStoreLost of [false, true]) {
    if (isStoreLost) await rm(join(directory, 'jobs'), { recursive: true });
    const later = await application(t, { directory });
    const job = await later.queue().getJob(id);
    t.ok(job?.data.text === data.text, 'the data is unchanged');
    t.equal(await job?.getState(), 'prioritized');
    await later.close();
  }
});

t.test('on one instance', async (t) => {
  const app = await application(t);
  const queue = app.queue();
  const onEmptyQueue = async (name: string, body: (t: Test) => Promise<void>): Promise<void> => {
    await t.test(name, body);
    await queue.obliterate({ force: true });
  };

  await onEmptyQueue('invalid jobs are refused one by one, and name the field', async (t) => {
    const results = await Promise.allSettled([
      queue.add('job', 'x'.repeat(dataBytesMax)),
      queue.add('job', {}, { jobId: 'x'.repeat(2000) }),
      queue.add('job', {}, { priority: -1 }),
      queue.add('job', {}, { jobId: '\ud800' }),
      queue.add('job', 'x'.repeat(16 * 2 ** 20)),
      queue.add('valid', {}),
    ]);
    t.match(
      results.map((each) => (each.status === 'rejected' ? String(each.reason) : each.value.id)),
      [
        /data .* at most 4194304 bytes/,
        /id .* at most 1024/,
        /priority must/,
        /Unicode/,
        /data .* at most 4194304 bytes, got 16777218/,
        '1',
      ],
    );
    t.equal(await queue.count(), 1);
  });

  await onEmptyQueue('a bulk with an invalid job adds none, or says how many', async (t) => {
    await t.rejects(
      queue.addBulk([...bulkOf(3), { name: 'job', data: {}, opts: { priority: -1 } }]),
    );
    const parent = { id: 'missing', queue: queue.qualifiedName };
    await t.rejects(queue.addBulk([...bulkOf(3), { name: 'job', data: {}, opts: { parent } }]), {
      message: /Missing key for parent job bull:jobs:missing/,
    });
    t.equal(await queue.count(), 0);
    const parts = [...bulkOf(3, 'x'.repeat(2 ** 20)), ...bulkOf(1, 'x'.repeat(dataBytesMax))];
    await t.rejects(queue.addBulk(parts), {
      outcome: 'unknown',
      message: /added its first 3 jobs/,
    });
  });

  await onEmptyQueue('calls that are not awaited take effect in order', async (t) => {
    const worker = app.worker(async (job) => {
      void job.log('first');
      void job.updateProgress(50);
      void job.log('second');
    });
    const completed = once(worker, 'completed');
    const adding = queue.add('job', {});
    t.ok(await queue.getJob('1'));
    await Promise.all([adding, completed]);
    t.same((await queue.getJobLogs('1')).logs, ['first', 'second']);
    await worker.close();
  });

  await onEmptyQueue(
    'an oversized result or error fails its job, and not the worker',
    async (t) => {
      const worker = app.worker(async ({ name }) => {
        if (name === 'result') return 'x'.repeat(resultBytesMax);
        throw new Error('é"'.repeat(2 ** 20));
      });
      worker.on('error', () => {});
      await queue.add('result', {});
      await queue.add('error', {}, { attempts: 12 });
      await until('both have failed', async () => (await queue.getFailedCount()) === 2);
      const [error, result] = await queue.getFailed();
      t.match(result?.failedReason, /returnValue may have at most 2097152 bytes/);
      t.match(error, { attemptsMade: 12, failedReason: /^é"é"/, stacktrace: [/^Error: é"/] });
      await worker.close();
    },
  );

  await onEmptyQueue('infinite attempts and delays are not lost in JSON', async (t) => {
    const { id = '' } = await queue.add('job', {}, { attempts: Infinity, delay: Infinity });
    t.equal((await queue.getJob(id))?.opts.attempts, Number.MAX_SAFE_INTEGER);
    t.equal(await queue.getJobState(id), 'delayed');
  });

  await onEmptyQueue('a BigInt among the options becomes a number', async (t) => {
    const { id = '' } = await queue.add('job', {}, { attempts: 5n as never });
    t.equal((await queue.getJob(id))?.opts.attempts, 5);
  });

  await onEmptyQueue('a worker that has lost its lock cannot complete the job', async (t) => {
    const options = { lockDuration: 1, skipLockRenewal: true };
    const [slow, other] = [app.worker(null, options), app.worker(null)];
    await queue.add('job', {});
    const stale = (await slow.getNextJob('slow')) as Job;
    await until(
      'the stall',
      async () => (await other.getBackend().moveStalledJobsToWait()).length > 0,
    );
    await t.rejects(stale.moveToCompleted('stale', 'slow'), { message: /Missing lock/ });
    const current = (await other.getNextJob('other')) as Job;
    await t.rejects(stale.moveToCompleted('stale', 'slow'), { message: /Lock mismatch/ });
    await current.moveToCompleted('current', 'other');
    t.equal((await queue.getJob('1'))?.returnvalue, 'current');
  });

  await onEmptyQueue('work beyond the budget of one command is completed', async (t) => {
    const count = stepsMax + 100;
    const children = bulkOf(count).map((job) => ({
      ...job,
      queueName: 'jobs',
      opts: { delay: 1e6 },
    }));
    const { job: parent } = await app.flows().add({ name: 'parent', queueName: 'jobs', children });
    t.equal((await parent.getDependencies()).unprocessed?.length, count);
    await queue.promoteJobs();
    t.equal(await queue.getWaitingCount(), count);
    await parent.remove();
    t.equal(await queue.count(), 0);
    await queue.addBulk(bulkOf(2 * count));
    t.equal((await queue.clean(0, count, 'wait')).length, count);
    await queue.drain();
    t.equal(await queue.count(), 0);
  });

  await onEmptyQueue('reads and bulks that exceed one message are split', async (t) => {
    const jobs = await queue.addBulk(bulkOf(9, 'x'.repeat(2 ** 20)));
    t.same(
      (await queue.getWaiting()).map(({ id }) => id),
      jobs.map(({ id }) => id),
    );
    const rows = Array.from({ length: 30 }, (_, row) => String(row).padEnd(100_000));
    await Promise.all(rows.map((row) => queue.addJobLog('1', row)));
    const { logs } = await queue.getJobLogs('1', 2, -2, false);
    t.same(logs.map(Number), rows.map(Number).reverse().slice(2, -1));
  });

  await onEmptyQueue(
    'a reader continues after an event, and sees new ones once it is ready',
    async (t) => {
      await queue.add('before', {});
      const live = app.events();
      await live.waitUntilReady();
      const [[first, lastEventId]] = await Promise.all([
        once(live, 'added'),
        queue.add('first', {}),
      ]);
      await queue.add('second', {});
      const [second] = await once(app.events({ lastEventId }), 'added');
      t.same([first.name, second.name], ['first', 'second']);
    },
  );

  await onEmptyQueue(
    'a disconnected worker claims nothing, and does not block the event loop',
    async (t) => {
      const worker = app.worker(async () => {});
      await once(worker, 'drained');
      await worker.disconnect();
      await queue.add('job', {});
      await worker.close();
      t.equal(await queue.getWaitingCount(), 1);
    },
  );

  await onEmptyQueue('an idle worker and reader write nothing', async (t) => {
    const worker = app.worker(async () => {}, {
      drainDelay: 0.01,
      stalledInterval: 10,
      name: 'idle one',
    });
    await Promise.all([
      app.events({ blockingTimeout: 10 }).waitUntilReady(),
      once(worker, 'drained'),
    ]);
    const { end } = await machineLog(app.loglog.client).end();
    await sleep(300);
    const calls = [];
    for await (const { data } of machineLog(app.loglog.client).read({ from: end }))
      if (data.includes('"calls"')) calls.push(data.toString());
    t.same(calls, []);
    const isListed = async (): Promise<boolean> =>
      (await queue.getWorkers()).some(
        ({ rawname, addr, age }) =>
          rawname?.endsWith(':w:idle_one') && addr?.endsWith(`:${process.pid}`) && Number(age) >= 0,
      );
    t.ok(await isListed());
    await worker.close();
    t.notOk(await isListed());
  });
});

t.test('after LogLog is closed, calls fail and a worker can still be closed', async (t) => {
  const app = await application(t);
  const [queue, worker] = [app.queue(), app.worker(async () => {})];
  await once(worker, 'drained');
  await app.loglog.close();
  await t.rejects(queue.add('job', {}), {
    code: 'CLOSED',
    outcome: 'none',
    message: /close workers and queues first/,
  });
  await t.resolves(worker.close());
});

t.test(
  'an idle worker and a reader close without an error while the cluster is down',
  async (t) => {
    const listen = `${localHost}:${await freeBasePort(1)}`;
    const node = await application(t, { temporary: true, listen });
    const client = await application(t, { cluster: listen });
    const [worker, events] = [client.worker(async () => {}), client.events()];
    const errors: unknown[] = [];
    worker.on('error', (error) => errors.push(error));
    events.on('error', (error) => errors.push(error));
    await Promise.all([once(worker, 'drained'), events.waitUntilReady()]);
    await node.close();
    await Promise.all([worker.close(), events.close()]);
    t.same(errors, []);
  },
);

t.test('reads that an outage has delayed emit no error on a closed worker or reader', async (t) => {
  const listen = `${localHost}:${await freeBasePort(1)}`;
  const node = await application(t, { temporary: true, listen });
  const client = await application(t, { cluster: listen });
  await node.close();
  const errors: unknown[] = [];
  client.worker(async () => {}).on('error', (error) => errors.push(error));
  client.events().on('error', (error) => errors.push(error));
  // The worker starts its first check for stalled jobs.
  await sleep(100);
  await client.close();
  await sleep(100);
  t.same(errors, []);
});
