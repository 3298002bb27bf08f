/** The series of `loglog_cursor_*` for the consumers of feeds. The streams of this node count them, possibly in another thread. */
import type { Clock } from '../../common/clock.js';
import type { FeedConsumer, FeedSummary } from '../../proto/feed-summary.js';
import type { LocalRelays } from '../../proto/relay.js';
import { feedSamplesService } from '../../proto/relay.js';
import { labelOf } from './job-metrics.js';
import { LocalSamples } from './local-samples.js';
import type { PrometheusMetrics } from './prometheus.js';

/** The consumers of all feeds that have series: those that have waited longest. */
const feedSeriesMax = 100;

/** Prometheus drops an empty label, so the series would pass for one of the default log. No prefix is a pattern. */
const allStreams = '*';

export function exportFeeds(metrics: PrometheusMetrics, relays: LocalRelays, clock: Clock): void {
  const samples = new LocalSamples<readonly FeedSummary[]>(relays, feedSamplesService, clock);
  const own = metrics.forFeeds();
  const gauge = (name: string, help: string, valueOf: (consumer: FeedConsumer) => number): void =>
    own.labelledGauge({ name: `cursor_${name}`, help }, ['feed', 'cursor'], async () =>
      ((await samples.read()) ?? [])
        .flatMap(({ prefix, consumers }) => consumers.map((each) => ({ prefix, ...each })))
        .sort((one, other) => other.oldestWaitMs - one.oldestWaitMs)
        .slice(0, feedSeriesMax)
        .map(
          (each) =>
            [
              { feed: each.prefix || allStreams, cursor: labelOf(each.name) },
              valueOf(each),
            ] as const,
        ),
    );
  gauge('lag_bytes', 'Size of what a consumer has not read.', (each) => each.lagBytes);
  gauge(
    'oldest_wait_seconds',
    'Age of the first unread entry.',
    (each) => each.oldestWaitMs / 1000,
  );
}
