/** The metrics of consumer groups. The streams of this node count them, possibly in another thread. */
import type { Clock } from '../../common/clock.js';
import type { Metric } from '../../common/metrics.js';
import type { GroupFigures, GroupSample, LocalRelays } from '../../proto/relay.js';
import { groupSamplesService } from '../../proto/relay.js';
import { LocalSamples } from './local-samples.js';
import type { PrometheusMetrics } from './prometheus.js';

const gauges: readonly (readonly [string, string, (figures: GroupFigures) => number])[] = [
  [
    'pending_bytes',
    'Unacknowledged data, including that of parked streams.',
    (g) => g.pendingBytes,
  ],
  [
    'oldest_wait_seconds',
    'Upper bound for the age of the oldest unacknowledged append, excluding parked streams.',
    (g) => g.oldestWaitMs / 1000,
  ],
  ['pending_streams', 'Streams that wait for a worker or a retry.', (g) => g.pending],
  ['leased_streams', 'Streams that a worker is handling.', (g) => g.leased],
  ['parked_streams', 'Streams that have stopped at the attempt limit.', (g) => g.parked],
  [
    'retrying_streams',
    'Pending or leased streams whose next append has failed.',
    (g) => g.retrying,
  ],
  ['dead_letters', 'Appends that were skipped at the attempt limit.', (g) => g.deadLetters],
  [
    'is_scanning',
    '1 while the backlog lacks streams that no worker has found yet.',
    (g) => Number(g.scanning),
  ],
];

export function exportGroups(metrics: PrometheusMetrics, relays: LocalRelays, clock: Clock): void {
  const samples = new LocalSamples<readonly GroupSample[]>(relays, groupSamplesService, clock);
  const groups = async (): Promise<readonly GroupSample[]> => (await samples.read()) ?? [];
  const metric = (name: string, help: string): Metric => ({
    name: `group_${name}`,
    help,
    label: 'group',
  });
  const reading = (valueOf: (figures: GroupFigures) => number) => async () =>
    new Map(
      (await groups()).flatMap(({ name, lag }) => (lag ? [[name, valueOf(lag)] as const] : [])),
    );
  for (const [name, help, valueOf] of gauges) metrics.gauge(metric(name, help), reading(valueOf));
  metrics.total(
    metric(
      'missed_bytes_total',
      'Data that was trimmed, deleted or expired before it was acknowledged.',
    ),
    reading(({ missedBytes }) => missedBytes),
  );
  metrics.gauge(
    metric(
      'is_available',
      '0 if a log of the group cannot be read. Its other series are then absent.',
    ),
    async () => new Map((await groups()).map(({ name, lag }) => [name, lag ? 1 : 0])),
  );
}
