/** The metrics of one node in the format of Prometheus. */
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { LogMetrics, Metric, Metrics, Reading } from '../../common/metrics.js';

/** From 0.1 ms, a write to a good SSD, to 6.6 s. */
const bucketSeconds = Array.from({ length: 17 }, (_, i) => 0.0001 * 2 ** i);

/** Metrics of the process or thread. They are collected continuously, and outlive any node. */
const surroundings = new Registry();
collectDefaultMetrics({ register: surroundings });

export class PrometheusMetrics implements Metrics {
  /** Metrics of this node alone: an application may have others, and a registry of its own. */
  readonly #registry = new Registry();
  /** Open replicas of named logs, oldest first, and the feeds. */
  readonly #logs = new Set<PrometheusMetrics>();
  readonly #log: string | undefined;

  constructor(log?: string) {
    this.#log = log;
    if (log !== undefined) this.#registry.setDefaultLabels({ log });
  }

  /** The series of a named log have the label `log`. */
  forLog(name: string): LogMetrics {
    const metrics = new PrometheusMetrics(name);
    this.#logs.add(metrics);
    return Object.assign(metrics, { close: () => void this.#logs.delete(metrics) });
  }

  /** For further series of metrics that the default log has too. It must be called at most once. */
  forFeeds(): PrometheusMetrics {
    const metrics = new PrometheusMetrics();
    this.#logs.add(metrics);
    return metrics;
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /** As text. */
  async read(): Promise<string> {
    // A restored replica can run next to the one that it replaces, and a series must not occur twice.
    const byName = new Map([...this.#logs].map((each) => [each.#log, each.#registry]));
    const registries = [this.#registry, ...byName.values(), surroundings];
    return merged(await Promise.all(registries.map((registry) => registry.metrics())));
  }

  histogram(metric: Metric): { observe(durationMs: number, labelValue?: string): void } {
    const histogram = new Histogram({ ...this.#options(metric), buckets: bucketSeconds });
    return {
      observe: (durationMs, labelValue) =>
        histogram.observe(labelsOf(metric, labelValue), durationMs / 1000),
    };
  }

  gauge(metric: Metric, read: () => Reading | Promise<Reading>): void {
    if (metric.isPerNode && this.#log !== undefined) return;
    const gauge: Gauge = new Gauge({
      ...this.#options(metric),
      async collect() {
        const reading = await read();
        // Also of labels: a peer may have left.
        gauge.reset();
        if (reading === undefined) gauge.remove();
        else if (typeof reading === 'number') gauge.set(reading);
        else for (const [value, number] of reading) gauge.set(labelsOf(metric, value), number);
      },
    });
  }

  /** A gauge whose series each have their own set of labels. */
  labelledGauge(
    metric: Metric,
    labelNames: readonly string[],
    read: () => Promise<readonly (readonly [labels: Record<string, string>, value: number])[]>,
  ): void {
    const gauge: Gauge = new Gauge({
      ...this.#options(metric),
      labelNames,
      async collect() {
        const series = await read();
        gauge.reset();
        for (const [labels, value] of series) gauge.set(labels, value);
      },
    });
  }

  total(metric: Metric, read: () => number | Promise<ReadonlyMap<string, number>>): void {
    const counter: Counter = new Counter({
      ...this.#options(metric),
      async collect() {
        const reading = await read();
        counter.reset();
        if (typeof reading === 'number') counter.inc(reading);
        else for (const [value, number] of reading) counter.inc(labelsOf(metric, value), number);
      },
    });
  }

  #options({ name, help, label }: Metric) {
    return {
      name: `loglog_${name}`,
      help,
      labelNames: label === undefined ? [] : [label],
      registers: [this.#registry],
    };
  }
}

/** The format requires all series of a metric to follow a single HELP and TYPE line. */
function merged(texts: readonly string[]): string {
  const families = new Map<string, string[]>();
  for (const family of texts.flatMap((text) => text.trim().split('\n\n')).filter(Boolean)) {
    const [help = '', type = '', ...series] = family.split('\n');
    const lines = families.get(type) ?? [help, type];
    lines.push(...series);
    families.set(type, lines);
  }
  return [...families.values()].map((lines) => `${lines.join('\n')}\n`).join('\n');
}

function labelsOf({ label }: Metric, value: string | undefined): Record<string, string> {
  return label === undefined || value === undefined || value === '' ? {} : { [label]: value };
}
