/** What the samples of all rounds come to; its JSON is what `--json` writes. */
import type { LatencyMs } from '../cli/commands/bench/measurement.js';
import type { ContenderName } from './contender.js';
import { contenderNames } from './contender.js';
import type { Ratio } from './ratio.js';
import { median, pairedRatio } from './ratio.js';
import type { Sample } from './run.js';
import type { Workload } from './workloads.js';

/** The medians over all rounds of one contender in one workload. */
export interface Result {
  readonly rounds: number;
  readonly entriesPerSecond: number;
  /** Counts entry bytes, in units of 10^6. */
  readonly megabytesPerSecond: number;
  /** In the first turn of the new cluster. */
  readonly coldEntriesPerSecond: number | null;
  /** Each a median over the rounds, the largest maximum too; null where entries are not timed. */
  readonly latencyMs: LatencyMs | null;
  readonly driverCores: number;
  readonly idleCores: number;
}

type Results = { readonly [name in ContenderName]?: Result };

/**
 * LogLog ÷ the other: in entries a second; in `tail` its milliseconds at the median, of which
 * fewer are better. Of those that were measured beside LogLog.
 */
export type Ratios = { readonly [name in Exclude<ContenderName, 'loglog'>]?: Ratio };

export type WorkloadResult = Results & { readonly name: string; readonly ratios: Ratios };

export interface Summary {
  readonly workloads: readonly WorkloadResult[];
}

export function summarize(workloads: readonly Workload[], samples: readonly Sample[]): Summary {
  return {
    workloads: workloads.map((workload) => {
      const of = (name: ContenderName) =>
        samples.filter((one) => one.workload === workload.name && one.contender === name);
      const results: Results = Object.fromEntries(
        contenderNames
          .map((name) => [name, of(name)] as const)
          .filter(([, own]) => own.length > 0)
          .map(([name, own]) => [name, resultOf(workload, own)]),
      );
      return { name: workload.name, ...results, ratios: ratiosOf(workload, of) };
    }),
  };
}

function resultOf({ entryBytes }: Workload, all: readonly Sample[]): Result {
  const samples = all.filter(({ isCold }) => !isCold);
  const cold = all.find(({ isCold }) => isCold);
  const rates = samples.map(rateOf);
  const latencies = samples
    .map(({ measured }) => measured.latencyMs)
    .filter((latencyMs) => latencyMs !== null);
  const entriesPerSecond = median(rates);
  return {
    rounds: samples.length,
    entriesPerSecond,
    megabytesPerSecond: (entriesPerSecond * entryBytes) / 1e6,
    coldEntriesPerSecond: cold === undefined ? null : rateOf(cold),
    latencyMs: latencies.length === 0 ? null : medians(latencies),
    driverCores: median(samples.map(({ driverCores }) => driverCores)),
    idleCores: median(samples.map(({ idleCores }) => idleCores)),
  };
}

function medians(latencies: readonly LatencyMs[]): LatencyMs {
  const of = (key: keyof LatencyMs) => median(latencies.map((latencyMs) => latencyMs[key]));
  return { p50: of('p50'), p90: of('p90'), p99: of('p99'), p999: of('p999'), max: of('max') };
}

function rateOf({ measured }: Sample): number {
  return measured.entries / measured.seconds;
}

/** Entries per second, or the median latency of a tail workload. */
export function figureOfTurn({ kind }: Workload, sample: Sample): number {
  return kind === 'tail' ? Number(sample.measured.latencyMs?.p50) : rateOf(sample);
}

function ratiosOf(workload: Workload, samplesOf: (name: ContenderName) => Sample[]): Ratios {
  const figuresOf = (name: ContenderName): number[] =>
    samplesOf(name)
      .filter(({ isCold }) => !isCold)
      .map((sample) => figureOfTurn(workload, sample));
  const ratios = contenderNames.flatMap((name) => {
    const ratio = name === 'loglog' ? undefined : pairedRatio(figuresOf('loglog'), figuresOf(name));
    return ratio === undefined ? [] : [[name, ratio] as const];
  });
  return Object.fromEntries(ratios);
}
