/** The table of `npm run bench -- compare`. Ratios are formed within each round, which cancels slow drift. */
import { milliseconds, rate, table } from '../report.js';
import { median } from '../ratio.js';
import { isLatency } from '../workloads.js';
import { intervalOf } from './interval.js';

/** By row, one figure per round. A row that a checkout does not support has none. */
export type Figures = Record<string, number[]>;

const layerRatios = [
  ['submit', 'append'],
  ['stream-post', 'bare-http'],
  ['stream-direct', 'stream-post'],
] as const;

export function ratioTable(current: Figures, baseline: Figures, baselineName: string): string[] {
  const rows = Object.keys(current).map((row) =>
    cells(`\`${row}\``, current[row], baseline[row], isLatency(row) ? 'latency' : 'rate'),
  );
  for (const [upper, lower] of layerRatios) {
    if (!(upper in current && lower in current)) continue;
    const [ours, theirs] = [current, baseline].map((side) => divide(side[upper], side[lower]));
    rows.push(cells(`\`${upper}\` ÷ \`${lower}\``, ours, theirs, 'ratio'));
  }
  return table([['workload', 'this checkout', baselineName, `÷ ${baselineName}`], ...rows]);
}

const formats = { rate, latency: milliseconds, ratio: (value: number) => value.toFixed(2) };
type Unit = keyof typeof formats;

function cells(title: string, ours: number[] = [], theirs: number[] = [], unit: Unit): string[] {
  return [
    title,
    withRange(ours, unit),
    withRange(theirs, unit),
    withInterval(divide(ours, theirs), unit),
  ];
}

/** Bold if the whole interval is on the worse side of 1. */
function withInterval(ratios: readonly number[], unit: Unit): string {
  const interval = intervalOf(ratios);
  if (interval === undefined) return ratios[0]?.toFixed(2) ?? '–';
  const { mean, min, max } = interval;
  const text = `${mean.toFixed(2)} [${min.toFixed(2)}, ${max.toFixed(2)}]`;
  return (unit === 'latency' ? min > 1 : max < 1) ? `**${text}**` : text;
}

function divide(dividends: number[] = [], divisors: number[] = []): number[] {
  if (dividends.length !== divisors.length) return [];
  return dividends.map((value, round) => value / (divisors[round] ?? Number.NaN));
}

function withRange(values: readonly number[], unit: Unit): string {
  if (values.length === 0) return '–';
  const [middle, min, max] = [median(values), Math.min(...values), Math.max(...values)].map(
    formats[unit],
  );
  return `${middle}${unit === 'latency' ? ' ms' : ''} (${min}–${max})`;
}
