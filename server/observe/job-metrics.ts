/** The metrics of jobs and locks. They have no series on a node without a replica of the job store. */
import type { Clock } from '../../common/clock.js';
import { printable } from '../../common/printable.js';
import type { JobSummary, QueueFigures } from '../../proto/job-summary.js';
import { jobSummaryService, lockTotals } from '../../proto/job-summary.js';
import type { LocalRelays } from '../../proto/relay.js';
import { LocalSamples } from './local-samples.js';
import type { PrometheusMetrics } from './prometheus.js';

const gauges: readonly (readonly [string, string, (summary: JobSummary) => number])[] = [
  [
    'job_keys_used_ratio',
    'Share of the key limit of jobs and locks that is in use. At 1, new jobs and application keys are refused.',
    ({ keys, keysMax }) => keys / keysMax,
  ],
  [
    'application_keys',
    'Keys that applications have stored.',
    (summary) => summary.applicationKeys ?? 0,
  ],
  ['locks_held', 'Named locks that have a holder.', (summary) => lockTotals(summary).held],
  [
    'lock_waiters',
    'Requests that wait for a named lock.',
    (summary) => lockTotals(summary).waiters,
  ],
];

export function exportJobs(metrics: PrometheusMetrics, relays: LocalRelays, clock: Clock): void {
  const samples = new LocalSamples<JobSummary>(relays, jobSummaryService, clock);
  for (const [name, help, valueOf] of gauges) {
    metrics.gauge({ name, help }, async () => {
      const summary = await samples.read();
      return summary && valueOf(summary);
    });
  }
  metrics.labelledGauge(
    {
      name: 'queue_jobs',
      help: 'Jobs by state. Series without a queue total the unlisted queues.',
    },
    ['queue', 'state'],
    async () =>
      labelledQueues(await samples.read()).flatMap(([labels, { counts }]) =>
        Object.entries(counts).map(([state, count]) => [{ ...labels, state }, count] as const),
      ),
  );
  metrics.labelledGauge(
    {
      name: 'queue_oldest_wait_seconds',
      help: 'Estimated time since the oldest waiting job was due.',
    },
    ['queue'],
    async () =>
      labelledQueues(await samples.read()).map(
        ([labels, { oldestWaitMs }]) => [labels, oldestWaitMs / 1000] as const,
      ),
  );
}

/** The total of the unlisted queues has no label, so no name can collide with it. */
function labelledQueues(
  summary: JobSummary | undefined,
): (readonly [Record<string, string>, QueueFigures])[] {
  if (summary === undefined) return [];
  const { queues, otherQueues } = summary;
  const listed = queues.map((queue) => [{ queue: labelOf(queue.name) }, queue] as const);
  return otherQueues.count === 0 ? listed : [...listed, [{}, otherQueues]];
}

/** The text format passes most control characters through. Doubling backslashes keeps different names apart. */
export function labelOf(name: string): string {
  return printable(name.replaceAll('\\', '\\\\'));
}
