/** What a benchmark measures: entries, latencies, and what the nodes used; and its report. */
import { createHistogram } from 'node:perf_hooks';
import type { Client, ClusterStatus, ReachableNode } from '../../../index.js';
import type { Role } from '../../../proto/node-status.js';
import { formatTable } from '../../shared/output.js';
import { startRates } from '../../shared/progress.js';
import type { LedgerCheck } from './ledger.js';

export interface Span {
  /** The duration of the measurement. */
  readonly seconds: number;
  /** The duration of the warm-up before it. */
  readonly warmUpSeconds: number;
}

export interface Measured {
  readonly entries: number;
  /** Bytes of entries, without any framing. */
  readonly bytes: number;
  readonly seconds: number;
}

/** Counts entries within the measured time. Times are those of `performance.now()`. */
export class Tally {
  readonly beginMs: number;
  /** Infinity for work that ends by itself. */
  readonly endMs: number;
  #entries = 0;
  #bytes = 0;

  constructor({ seconds, warmUpSeconds }: Span) {
    this.beginMs = performance.now() + 1000 * warmUpSeconds;
    this.endMs = this.beginMs + 1000 * seconds;
  }

  get entries(): number {
    return this.#entries;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns false, and counts nothing, if `atMs` is outside the measured time. */
  add(atMs: number, entries: number, bytes: number): boolean {
    if (atMs < this.beginMs || atMs >= this.endMs) return false;
    this.#entries += entries;
    this.#bytes += bytes;
    return true;
  }

  /** `atMs` is when the work ended. */
  measured(atMs: number): Measured {
    const seconds = Math.max(0, Math.min(atMs, this.endMs) - this.beginMs) / 1000;
    return { entries: this.#entries, bytes: this.#bytes, seconds };
  }
}

export interface LatencyMs {
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

/** A histogram of constant size, exact to three digits. */
export class Latencies {
  /** In microseconds. */
  readonly #histogram = createHistogram();

  record(milliseconds: number): void {
    this.#histogram.record(Math.max(1, Math.round(milliseconds * 1000)));
  }

  /** Null if nothing was recorded. */
  get summary(): LatencyMs | null {
    const histogram = this.#histogram;
    if (histogram.count === 0) return null;
    const percentile = (percent: number) => histogram.percentile(percent) / 1000;
    return {
      p50: percentile(50),
      p90: percentile(90),
      p99: percentile(99),
      p999: percentile(99.9),
      max: histogram.max / 1000,
    };
  }
}

/** What a node used in the measured time. */
export interface NodeUsage {
  readonly id: string;
  readonly role: Role;
  /** CPU time per second: 1 is one busy core. */
  readonly cores: number;
  /** Resident memory at the end of the measurement. */
  readonly residentBytes: number;
  /** Batches that clients uploaded to this node. A leader counts none. */
  readonly stagedBatches: number;
  /** Batches that the leader had to send. */
  readonly inlinedBatches: number;
  readonly peerBytesSent: number;
}

export interface Snapshot {
  readonly status: ClusterStatus;
  readonly atMs: number;
}

async function takeSnapshot(client: Client): Promise<Snapshot> {
  const status = await client.status();
  return { status, atMs: performance.now() };
}

/** Leaves out nodes that did not answer both times, or restarted in between. */
export function usageBetween(before: Snapshot, after: Snapshot): NodeUsage[] {
  const micros = 1000 * (after.atMs - before.atMs);
  const earlier = new Map(reachable(before).map((node) => [node.id, node]));
  return reachable(after).flatMap((node) => {
    const then = earlier.get(node.id);
    if (then?.processId !== node.processId) return [];
    return {
      id: node.id,
      role: node.role,
      cores: (node.cpuMicros - then.cpuMicros) / micros,
      residentBytes: node.residentBytes,
      stagedBatches: node.staged.matchedBatches - then.staged.matchedBatches,
      inlinedBatches: node.staged.inlinedBatches - then.staged.inlinedBatches,
      peerBytesSent: node.peerBytesSent - then.peerBytesSent,
    };
  });
}

function reachable({ status }: Snapshot): ReachableNode[] {
  return status.nodes.filter((node) => node.reachable);
}

/** Shows progress while `work` runs, and returns what the nodes used in the measured time. */
export async function observed<T>(
  client: Client,
  label: string,
  work: (onStart: (tally: Tally) => void) => Promise<T>,
): Promise<{ readonly result: T; readonly nodes: readonly NodeUsage[] }> {
  let before: Promise<Snapshot> | undefined;
  let stop = () => {};
  const begin = () => {
    before = takeSnapshot(client);
    // Awaited below, unless the work fails.
    before.catch(() => {});
  };
  try {
    const result = await work((tally) => {
      const progress = startRates(label, tally);
      const delayMs = tally.beginMs - performance.now();
      let timer: NodeJS.Timeout | undefined;
      // Work without a warm-up may be over before a timer fires.
      if (delayMs <= 0) begin();
      else timer = setTimeout(begin, delayMs);
      stop = () => {
        clearTimeout(timer);
        progress.stop();
      };
    });
    const after = await takeSnapshot(client);
    return { result, nodes: before === undefined ? [] : usageBetween(await before, after) };
  } finally {
    stop();
  }
}

/** `name` is for JSON, `what` for people. */
export interface Timed {
  readonly name: string;
  readonly what: string;
  readonly latency: LatencyMs | null;
}

export interface Report {
  readonly measured: Measured;
  readonly nodes: readonly NodeUsage[];
  readonly timed: readonly Timed[];
  /** Null if the benchmark appended nothing. */
  readonly check: LedgerCheck | null;
  /** Parameters of the benchmark, in the order in which they are shown. */
  readonly settings: Readonly<Record<string, string | number | null>>;
}

/** Scripts rely on the names: docs/reference/command-line.md. */
export function reportJson({ measured, nodes, timed, check, settings }: Report): object {
  const { entries, bytes, seconds } = measured;
  return {
    ...settings,
    entries,
    bytes,
    seconds: rounded(seconds, 3),
    entriesPerSecond: rounded(entries / seconds, 1),
    megabytesPerSecond: rounded(bytes / seconds / 1e6, 3),
    ...Object.fromEntries(timed.map(({ name, latency }) => [name, latency])),
    batches: {
      staged: sum(nodes.map(({ stagedBatches }) => stagedBatches)),
      inlined: sum(nodes.map(({ inlinedBatches }) => inlinedBatches)),
    },
    nodes: nodes.map((node) => ({ ...node, cores: rounded(node.cores, 3) })),
    check,
  };
}

export function reportLines({ measured, nodes, timed, check, settings }: Report): string[] {
  const { entries, bytes, seconds } = measured;
  const known = Object.entries(settings).filter(([, value]) => value !== null);
  return [
    known.map(([name, value]) => `${name} ${value}`).join(', '),
    `${grouped(entries)} entries in ${seconds.toFixed(1)} s: ` +
      `${grouped(Math.round(entries / seconds))} entries/s, ${(bytes / seconds / 1e6).toFixed(1)} MB/s`,
    ...latencyTable(timed),
    '',
    ...nodeTable(nodes),
    ...(check === null ? [] : ['', checkLine(check)]),
  ];
}

function latencyTable(timed: readonly Timed[]): string[] {
  const rows = timed.flatMap(({ what, latency }) => {
    if (latency === null) return [];
    const { p50, p90, p99, p999, max } = latency;
    return [[what, ...[p50, p90, p99, p999, max].map((time) => time.toFixed(2))]];
  });
  if (rows.length === 0) return [];
  return ['', ...formatTable([['milliseconds', 'p50', 'p90', 'p99', 'p99.9', 'max'], ...rows])];
}

function nodeTable(nodes: readonly NodeUsage[]): string[] {
  return formatTable([
    ['node', 'role', 'CPU', 'memory', 'staged', 'inlined', 'to peers'],
    ...nodes.map((node) => [
      node.id,
      node.role,
      `${Math.round(100 * node.cores)} %`,
      `${Math.round(node.residentBytes / 2 ** 20)} MiB`,
      grouped(node.stagedBatches),
      grouped(node.inlinedBatches),
      `${(node.peerBytesSent / 1e6).toFixed(2)} MB`,
    ]),
  ]);
}

export function checkLine({ appended, found, breaks, offsetsAgree, ok }: LedgerCheck): string {
  const counts = `${grouped(appended)} entries appended, ${grouped(found)} read back`;
  if (ok) return `${counts}, all in order and at their offsets`;
  const offsets = offsetsAgree ? '' : ', some not at their acknowledged offsets';
  return `${counts}, ${grouped(breaks)} out of order${offsets}`;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

function rounded(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}

function grouped(count: number): string {
  return count.toLocaleString('en');
}
