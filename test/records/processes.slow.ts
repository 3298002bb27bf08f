/** BullMQ against three `loglog serve --streams` processes, while nodes and workers are killed and paused. */
import { Queue, setDefaultBackendFactory } from 'bullmq';
import type { ChildProcess } from 'node:child_process';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { connect, LogLogError, open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { until } from '../support/embedded-cluster.js';
import { StreamsProcesses } from '../streams/streams-processes.js';
import type { Report } from './worker-main.js';

t.test('no acknowledged job is lost, added twice or completed twice', async (t) => {
  const cluster = await StreamsProcesses.start(t, 3);
  const reports: Report[] = [];
  const startWorker = (): ChildProcess => {
    const main = new URL('worker-main.js', import.meta.url);
    const worker = fork(main, cluster.addresses, { execArgv: [] });
    t.teardown(() => void worker.kill('SIGKILL'));
    return worker.on('message', (report: Report) => reports.push(report));
  };
  const whenBusy = async (worker: ChildProcess): Promise<void> => {
    while (((await once(worker, 'message')) as [Report])[0].event !== 'started');
  };
  const [killed, paused] = [startWorker(), startWorker()];
  await using client = await connect(cluster.addresses);
  await using loglog = await open({ cluster: cluster.addresses, logger: quiet });
  setDefaultBackendFactory(await createBackend(loglog));
  const queue = new Queue<number, string>('work', { connection: {} });
  const acknowledged = new Map<number, string | undefined>();
  let [count, isOver] = [0, false];
  const producers = Array.from({ length: 4 }, async () => {
    for (; !isOver; await sleep(50)) {
      const value = (count += 1);
      try {
        acknowledged.set(value, (await queue.add('job', value)).id);
      } catch (error) {
        if (!(error instanceof LogLogError && error.code === 'UNAVAILABLE')) throw error;
      }
    }
  });
  const progress = () => {
    const before = reports.length;
    return until('progress', async () => reports.length > before + 100);
  };

  const runsAgain = () => {
    const started = reports.filter(({ event }) => event === 'started');
    return new Set(started.map(({ id }) => id)).size < started.length;
  };
  // The signal may arrive between two jobs.
  while (!runsAgain()) {
    await whenBusy(paused);
    paused.kill('SIGSTOP');
    await sleep(3000);
    paused.kill('SIGCONT');
  }
  await whenBusy(killed);
  killed.kill('SIGKILL');
  startWorker();

  const first = await cluster.leader(client);
  await cluster.killNodes([first]);
  await progress();
  await cluster.restart(first);
  const second = cluster.process(await cluster.leader(client));
  second.signal('SIGSTOP');
  await sleep(3000);
  await progress();
  second.signal('SIGCONT');
  await cluster.killNodes(cluster.ids);
  await cluster.start();
  await progress();
  isOver = true;
  await Promise.all(producers);

  await until('all jobs', async () => (await queue.getJobCountByTypes('waiting', 'active')) === 0);
  const jobs = await queue.getCompleted();
  await queue.close();
  const ids = new Map(jobs.map(({ data, id }) => [data, id]));
  const tokens = new Map(jobs.map(({ id, returnvalue }) => [id, returnvalue]));
  t.equal(ids.size, jobs.length, `each of ${jobs.length} jobs was added once`);
  t.same(
    [...acknowledged].filter(([value, id]) => ids.get(value) !== id),
    [],
    'none is lost',
  );
  t.same(
    reports.filter(({ event, id, token }) => event === 'completed' && tokens.get(id) !== token),
    [],
    'only the worker whose result is stored has completed a job',
  );
  t.same(
    jobs.filter(({ attemptsMade }) => attemptsMade !== 1).map(({ id }) => id),
    [],
  );
});
