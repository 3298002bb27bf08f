/** Jobs and locks in the metrics of `open`, and in `loglog status --data`. test/manual/runbooks covers `loglog serve`. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { open } from '../../../index.js';
import { listedQueuesMax } from '../../../proto/job-summary.js';
import { Shell } from '../../cli/shell.js';
import { until } from '../../support/embedded-cluster.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { application, bulkOf } from '../../records/application.js';
import { get, valuesOf } from './metrics.js';

const options = { http: '127.0.0.1:0', handleSignals: false, logger: quiet };
const hasPromtool = spawnSync('promtool', ['--version']).status === 0;

t.test('neither a scrape nor status creates the jobs machine', async (t) => {
  const directory = await temporaryDirectory(t);
  await using loglog = await open({ ...options, directory });
  const { status, text } = await get(loglog.node?.httpAddress, '/metrics');
  t.equal(status, 200);
  t.notMatch(text, /^loglog_(queue|lock|job)/m);
  t.match(await new Shell().json('status', '--data', directory), { jobs: null, jobsError: null });
  t.equal(await loglog.client.cursor('machine/loglog/jobs').position(), undefined);
  t.notOk(existsSync(join(directory, 'jobs')));
});

t.test('queues, locks and keys are exported, with bounded and escaped labels', async (t) => {
  const directory = await temporaryDirectory(t);
  const app = await application(t, { ...options, directory });
  let text = '';
  const untilSeries = (name: string, labels: string, value: number): Promise<void> =>
    until(`${name}${labels} ${value}`, async () => {
      ({ text } = await get(app.loglog.node?.httpAddress, '/metrics'));
      return valuesOf(text, name).get(labels) === value;
    });
  const hour = 3_600_000;
  const queue = app.queue();
  await queue.add('retried', {}, { timestamp: Date.now() - 9 * hour, attempts: 2, backoff: 1000 });
  const worker = app.worker(async () => {
    await queue.pause();
    throw new Error('declined');
  });
  await untilSeries('loglog_queue_jobs', '{queue="bull:jobs",state="waiting"}', 1);
  await worker.close();
  await app.queue('late').add('job', {}, { timestamp: Date.now() - 5 * hour, delay: 3 * hour });
  for (const name of ['a\n\n"\u001b$&', 'a\\n\\n"\\u001b$&'])
    await app.queue(name).addBulk(bulkOf(2));
  await untilSeries(
    'loglog_queue_jobs',
    String.raw`{queue="bull:a\\n\\n\"\\u001b$&",state="waiting"}`,
    2,
  );
  await untilSeries(
    'loglog_queue_jobs',
    String.raw`{queue="bull:a\\\\n\\\\n\"\\\\u001b$&",state="waiting"}`,
    2,
  );
  const waits = valuesOf(text, 'loglog_queue_oldest_wait_seconds');
  const hours = ['jobs', 'late'].map((name) => (waits.get(`{queue="bull:${name}"}`) ?? NaN) / 3600);
  t.same(hours.map(Math.round), [0, 2], 'only the time since a job was due counts');
  t.ok((valuesOf(text, 'loglog_job_keys_used_ratio').get('') ?? 0) > 0);

  await t.test('promtool parses them', { skip: !hasPromtool }, async (t) => {
    const input = text.replace(/^(?!(# \w+ )?loglog_(queue|lock|job)).*\n/gm, '');
    t.match(spawnSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' }), {
      status: 0,
    });
  });

  for (let index = 0; index < listedQueuesMax; index += 1)
    await app.queue(`q${index}`).add('job', {});
  await untilSeries('loglog_queue_jobs', '{state="waiting"}', 4);
  t.equal(valuesOf(text, 'loglog_queue_oldest_wait_seconds').size, listedQueuesMax + 1);

  let waiter: Promise<void> | undefined;
  await app.loglog.locks.request('migrate', async () => {
    waiter = app.loglog.locks.request('migrate', () => {});
    await untilSeries('loglog_lock_waiters', '', 1);
    await untilSeries('loglog_locks_held', '', 1);
    const { jobs } = await new Shell().json('status', '--data', directory);
    t.match(jobs, { otherQueues: { count: 4 }, locks: [{ name: 'migrate', waiters: 1 }] });
  });
  await waiter;
  await untilSeries('loglog_locks_held', '', 0);
});
