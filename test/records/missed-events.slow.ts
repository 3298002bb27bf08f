/** A reader of events that falls behind gets every result that its job still has, and is told of anything else. */
import type { JobsOptions } from 'bullmq';
import { once } from 'node:events';
import type { Test } from 'tap';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { application, bulkOf } from './application.js';

const resultOf = (id: string | undefined): string => `${id}`.padEnd(500_000, '.');

/** The reader begins after all jobs have finished, and after each call has found its job unfinished. */
async function awaitedLate(t: Test, opts: JobsOptions) {
  const app = await application(t);
  const queue = app.queue();
  const events = app.events({ autorun: false, lastEventId: '1-0' });
  const errors: Error[] = [];
  events.on('error', (error) => errors.push(error));
  const jobs = await queue.addBulk(bulkOf(80).map((job) => ({ ...job, opts })));
  const results = jobs.map((job) =>
    job.waitUntilFinished(events, 60_000).then(
      (result) => result === resultOf(job.id),
      (error: Error) => error.message,
    ),
  );
  await queue.getJobCounts();
  await queue.getJobCounts();
  app.worker(async ({ id }) => resultOf(id));
  await until('the jobs', async () => (await queue.getJobCountByTypes('waiting', 'active')) === 0);
  void events.run();
  return { results: await Promise.all(results), errors };
}

t.test('results beyond the size of the ring come from their jobs', async (t) => {
  const { results, errors } = await awaitedLate(t, {});
  t.same(results, Array(80).fill(true));
  t.same(errors, []);
});

t.test('a call whose result is gone with its job rejects', async (t) => {
  const { results, errors } = await awaitedLate(t, { removeOnComplete: true });
  t.same(results.slice(-60), Array(60).fill(true));
  t.match(results[0], /job 1 has completed, but its result was removed/);
  t.match(errors[0], { code: 'OFFSET_TRIMMED' });
});

t.test('a reader is told of dropped events, unless it asks for all that remain', async (t) => {
  const app = await application(t);
  const queue = app.queue();
  await queue.add('job', {});
  const everything = app.events({ lastEventId: '0' });
  const [, lastEventId] = (await once(everything, 'waiting')) as [unknown, string];
  await queue.add('job', {});
  await queue.trimEvents(0);
  await queue.add('job', {}, { jobId: 'next' });
  const [error] = (await once(app.events({ lastEventId }), 'error')) as [Error];
  t.match(error, { code: 'OFFSET_TRIMMED', message: /fell behind/ });
  const [first] = (await once(app.events({ lastEventId: '0' }), 'added')) as [object];
  t.match(first, { jobId: 'next' });
});
