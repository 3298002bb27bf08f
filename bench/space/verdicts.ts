/** The figures of a run, and whether they meet the targets. */
import type { Plan, Run } from './measure.js';
import type { Sample } from './usage.js';

const mebibyte = 2 ** 20;
export const memoryBytesMax = 512 * mebibyte;
const emptyBytesMax = 128 * mebibyte;
/** The mean of the last third of the writes, divided by that of the first third. */
const trendMax = 1.1;

export function directoryBytesMax(liveBytes: number): number {
  return 3 * liveBytes + 300 * mebibyte;
}

export interface Verdict {
  readonly name: string;
  readonly result: string;
  readonly target: string;
  /** Undefined for a figure without a target. */
  readonly isMet?: boolean;
}

export const mib = (bytes: number): string => `${Math.round(bytes / mebibyte)} MiB`;

/** With several nodes, each figure is that of the worst one. */
export function verdictsOf(plan: Plan, run: Run): Verdict[] {
  const { writtenBytes, refusals, problems, latencyMsMax } = run.churn;
  const peak = (value: (sample: Sample) => number): number => maxOf(run.series.flat().map(value));
  const figure = (name: string, result: string): Verdict => ({ name, result, target: '' });
  return [
    {
      name: 'written',
      result: mib(writtenBytes),
      target: mib(plan.total),
      isMet: run.error === undefined,
    },
    figure(
      'throughput, including restarts',
      `${(writtenBytes / 1e6 / run.writingSeconds).toFixed(1)} MB/s`,
    ),
    figure('slowest append', `${Math.round(latencyMsMax)} ms`),
    none('writes refused for space', refusals),
    none(`lost or wrong streams, with ${run.kills.length} kills`, problems.length),
    below(
      'peak directory size',
      peak((s) => s.directory),
      directoryBytesMax(plan.live),
    ),
    figure('peak log size', mib(peak((s) => s.directory - s.store))),
    figure('peak store size', mib(peak((s) => s.store))),
    ...(plan.volume > 0 ? [figure('peak volume use', mib(peak((s) => s.volume)))] : []),
    below(
      'peak resident memory',
      peak((s) => s.memoryPeak),
      memoryBytesMax,
    ),
    trend('directory', plan, run),
    trend('memory', plan, run),
    ...(run.deletedAt === undefined ? [] : afterDeletion(plan, run, run.deletedAt)),
  ];
}

/** Samples from before the live data reached its size are left out. */
function trend(name: 'directory' | 'memory', plan: Plan, run: Run): Verdict {
  const { writtenBytes } = run.churn;
  const third = (writtenBytes - plan.live) / 3;
  const thirds = run.series.map((samples) => {
    const meanFrom = (start: number): number => {
      const values = samples
        .filter(
          (s) => s.writtenBytes >= start && s.writtenBytes < Math.min(start + third, writtenBytes),
        )
        .map((s) => s[name])
        .filter((value) => value > 0);
      return values.reduce((sum, value) => sum + value, 0) / values.length;
    };
    const [first, last] = [meanFrom(plan.live), meanFrom(writtenBytes - third)];
    return { first, last, ratio: last / first };
  });
  const worst = thirds.reduce((a, b) => (b.ratio > a.ratio ? b : a));
  return {
    name: `mean ${name} size, first and last third`,
    result: Number.isNaN(worst.ratio)
      ? 'too few samples'
      : `${mib(worst.first)}, ${mib(worst.last)} (× ${worst.ratio.toFixed(2)})`,
    target: `at most × ${trendMax}`,
    isMet: worst.ratio <= trendMax,
  };
}

function afterDeletion(plan: Plan, { series }: Run, deletedAt: number): Verdict[] {
  const deadline = deletedAt + plan.settle;
  const lastTime = (matches: (sample: Sample) => boolean): number =>
    maxOf(series.flat().map((s) => (matches(s) ? s.seconds - deletedAt : 0)));
  const size = maxOf(
    series.map((all) => all.findLast((s) => s.seconds <= deadline)?.directory ?? 0),
  );
  const small = below(
    `directory size ${plan.settle} s after deleting everything`,
    size,
    emptyBytesMax,
  );
  const reached = lastTime((s) => s.seconds <= deadline && s.directory >= emptyBytesMax);
  const lastWrite = lastTime((s) => s.hasChanged);
  return [
    small.isMet
      ? { ...small, result: `${small.result}; on target after ${reached.toFixed(1)} s` }
      : small,
    {
      name: `last write in the ${plan.settle + plan.quiet} s after deleting everything`,
      result: `after ${lastWrite.toFixed(1)} s`,
      target: `within ${plan.settle} s`,
      isMet: lastWrite <= plan.settle,
    },
  ];
}

function none(name: string, count: number): Verdict {
  return { name, result: String(count), target: '0', isMet: count === 0 };
}

function below(name: string, bytes: number, bytesMax: number): Verdict {
  return { name, result: mib(bytes), target: `under ${mib(bytesMax)}`, isMet: bytes < bytesMax };
}

/** A spread of this many values would overflow the stack. */
export function maxOf(values: readonly number[]): number {
  return values.reduce((max, value) => Math.max(max, value), 0);
}
