/** Ratios of paired turns. Within a run they are medians, because one disturbed turn can be far off. */
import { intervalOf } from './compare/interval.js';

export interface Ratio {
  readonly median: number;
  /** The 95 % confidence interval. For a run of fewer than six pairs, it is their range. */
  readonly min: number;
  readonly max: number;
}

/** For an even count, the mean of the two in the middle. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((one, other) => one - other);
  const middle = (sorted.length - 1) / 2;
  const below = sorted[Math.floor(middle)];
  const above = sorted[Math.ceil(middle)];
  if (below === undefined || above === undefined) throw new Error('nothing has no median');
  return (below + above) / 2;
}

/** Divides the figures of the same round. Undefined unless both have the same rounds. */
export function pairedRatio(ours: readonly number[], theirs: readonly number[]): Ratio | undefined {
  if (ours.length === 0 || ours.length !== theirs.length) return undefined;
  return medianRatio(ours.map((value, round) => value / Number(theirs[round])));
}

/** `ratios` has one value per round. */
function medianRatio(ratios: readonly number[]): Ratio {
  const sorted = ratios.toSorted((one, other) => one - other);
  const outside = countOutside(sorted.length);
  return {
    median: median(sorted),
    min: Number(sorted[outside]),
    max: Number(sorted.at(-1 - outside)),
  };
}

/**
 * The geometric mean of the ratios of several runs. Turns of the same processes are not independent: they share compiled
 * code, heaps and disk blocks. Only this interval includes the variation between processes. Undefined for one run.
 */
export function ratioOverRuns(ratios: readonly number[]): Ratio | undefined {
  const interval = intervalOf(ratios);
  return interval && { median: interval.mean, min: interval.min, max: interval.max };
}

/** The sign test: how many of the smallest values, and of the largest, lie outside the interval. */
function countOutside(count: number): number {
  let exactly = 2 ** -count;
  let atMost = exactly;
  for (let below = 1; ; below += 1) {
    exactly *= (count - below + 1) / below;
    atMost += exactly;
    if (atMost > 0.025) return below - 1;
  }
}

/** The interval within which two systems count as equally fast. */
const [levelMin, levelMax] = [0.8, 1.25];

export type Tie = 'level' | 'inconclusive';

/** Undefined if the interval excludes 1. A wide interval around 1 shows neither a difference nor its absence. */
export function tieOf({ min, max }: Ratio): Tie | undefined {
  if (min > 1 || max < 1) return undefined;
  return min >= levelMin && max <= levelMax ? 'level' : 'inconclusive';
}

export function ratioText(ratio: Ratio | undefined): string {
  if (ratio === undefined) return '–';
  const text = (value: number): string => value.toFixed(value >= 10 ? 0 : 2);
  const tie = tieOf(ratio);
  return `${tie === undefined ? '' : `${tie}: `}${text(ratio.median)} (${text(ratio.min)}–${text(ratio.max)})`;
}
