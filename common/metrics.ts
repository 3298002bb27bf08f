/**
 * What a node counts for the people who run it. Like the clock, it comes from outside: a node that
 * nobody watches, and the simulator, get `noMetrics`, which does nothing.
 *
 * Each metric is registered once, by the code that counts. Numbers that exist anyway are only read when
 * somebody asks, so they cost nothing.
 */
export interface Metric {
  /** Without the prefix `loglog_`, as Prometheus wants it: `_seconds`, `_bytes`, `_total`. */
  readonly name: string;
  readonly help: string;
  /** Tells several values of the metric apart, such as `peer`. */
  readonly label?: string;
  /** A gauge that is the same for all logs of a node. Only the default log exports it. */
  readonly isPerNode?: boolean;
}

/** A number, or one for each value of the label. Undefined: not known now. */
export type Reading = number | ReadonlyMap<string, number> | undefined;

/** Durations. */
export interface Histogram {
  observe(durationMs: number, labelValue?: string): void;
}

export interface Metrics {
  /** Counts durations by their length. An observation takes about a microsecond. */
  histogram(metric: Metric): Histogram;
  /** A number that goes up and down. */
  gauge(metric: Metric, read: () => Reading | Promise<Reading>): void;
  /** A number that is counted elsewhere, and only grows. */
  total(metric: Metric, read: () => number): void;
}

/** The metrics of one replica of a named log. */
export interface LogMetrics extends Metrics {
  /** Removes its series. */
  close(): void;
}

export const noMetrics: Metrics = {
  histogram: () => ({ observe: () => undefined }),
  gauge: () => undefined,
  total: () => undefined,
};
