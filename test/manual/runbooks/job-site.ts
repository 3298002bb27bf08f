/** A node that serves jobs, an application that is its client, and the advice on jobs in troubleshooting.md. */
import { writeFile } from 'node:fs/promises';
import { pathToFileURL } from 'node:url';
import type { Queue } from 'bullmq';
import type { Test } from 'tap';
import { quiet } from '../../../common/logger.js';
import type { JobSummary } from '../../../proto/job-summary.js';
import { until, untilCommand } from '../../support/embedded-cluster.js';
import { application, bulkOf } from '../../records/application.js';
import { Deployment } from './deployment.js';
import { Procedure, sectionOf } from './procedure.js';

type Advice = (queue: Queue, console: { log(...values: unknown[]): void }) => Promise<void>;

export async function startWithJobs(t: Test) {
  const site = await Deployment.start(t, 1, { streams: '127.0.0.1:0' });
  const app = await application(t, { cluster: [site.node('n1').address], logger: quiet });
  return {
    site,
    app,
    summary: async (): Promise<JobSummary> =>
      (JSON.parse(await site.run('loglog status --json')) as { jobs: JobSummary }).jobs,
    /** Runs the JavaScript below a heading, and returns the arguments of its calls of `console.log`. */
    follow: async (heading: string, queue: Queue): Promise<unknown[][]> => {
      const code = /```js\n([^]*?)```/.exec(sectionOf('troubleshooting.md', heading))?.[1];
      if (code === undefined) throw new Error(`'${heading}' has no JavaScript`);
      const file = site.path(`${heading}.mjs`);
      await writeFile(file, `export default async (queue, console) => {\n${code}};`);
      const advice = (await import(pathToFileURL(file).href)) as { default: Advice };
      const printed: unknown[][] = [];
      await advice.default(queue, { log: (...values) => void printed.push(values) });
      return printed;
    },
  };
}

/** The threshold takes millions of jobs, so this follows the metric. cli/status-jobs.test.ts covers the limit itself. */
export async function freesJobKeys(t: Test, metric: string): Promise<void> {
  const { site, app, summary, follow } = await startWithJobs(t);
  const heading = 'Key limit';
  const procedure = new Procedure(t, site, `troubleshooting.md: ${heading}`);
  const queue = app.queue();
  const drained = (): Promise<void> =>
    until('the jobs', async () => (await queue.getJobCountByTypes('waiting', 'active')) === 0);
  app.worker(
    async ({ data }) => {
      if (data === 'bad') throw new Error('declined');
    },
    { concurrency: 100 },
  );
  await queue.addBulk([...bulkOf(900), ...bulkOf(100, 'bad')]);
  await drained();
  const { keysMax } = await summary();
  const keysInMetric = async (): Promise<number> =>
    ((await site.metric('n1', metric)).get('') ?? NaN) * keysMax;
  await untilCommand('two keys per job', async () => (await keysInMetric()) >= 2000);
  t.match(await procedure.run(1), /^bull:jobs( +0){5} +900 +100 +-$/m);

  const { keys } = await summary();
  await follow(heading, queue);
  await untilCommand('the keys to be freed', async () => (await keysInMetric()) < keys - 1900);
  const opts = { removeOnComplete: 10, removeOnFail: 10 };
  await queue.addBulk(bulkOf(200).map((job) => ({ ...job, opts })));
  await drained();
  t.equal((await summary()).queues[0]?.counts['completed'], 10, 'the options prevent a recurrence');
  t.match(await procedure.run(4), /^keys, jobs and locks: \d+ of 10000000 keys \(0\.0 %\)$/);
}
