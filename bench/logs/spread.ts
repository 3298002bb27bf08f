/** The cost of a fixed append rate for the busiest node, as nodes are added. */
import { setTimeout as sleep } from 'node:timers/promises';
import { scoped } from '../archive/setup.js';
import { tell } from '../command.js';
import { withRange } from '../compare/ratios.js';
import { table } from '../report.js';
import type { Site } from './setup.js';
import { startLogs, startShards } from './setup.js';
import type { Usage } from './usage.js';
import { busiest, usageDuring } from './usage.js';

export interface SpreadOptions {
  readonly rounds: number;
  readonly seconds: number;
  /** Appends per second. */
  readonly rate: number;
  readonly entryBytes: number;
  readonly signal: AbortSignal;
}

const loads = {
  grpc: { start: startLogs, exponent: 1 },
  // The first of 18 logs receives 38 % of the appends.
  skewed: { start: startLogs, exponent: 3 },
  http: { start: startShards, exponent: 1 },
} as const;

const logs = 18;
const sizes = [3, 6, 9];

/** Multiples of it are spread evenly over the unit interval. */
const goldenRatio = (1 + Math.sqrt(5)) / 2;

/** The order alternates, and ratios are formed within a round. */
export async function measureSpread(
  load: keyof typeof loads,
  options: SpreadOptions,
): Promise<string[]> {
  const { start, exponent } = loads[load];
  const rounds: Map<number, Usage[]>[] = [];
  for (let round = 0; round < options.rounds; round++) {
    const results = new Map<number, Usage[]>();
    for (const nodes of round % 2 === 0 ? sizes : sizes.toReversed()) {
      tell(`round ${round + 1}, ${load}, ${nodes} nodes`);
      await scoped(async (scope) => {
        const site = await start(scope, { nodes, logs, entryBytes: options.entryBytes });
        const work = (): Promise<void> => appendAtRate(site, exponent, options);
        await work();
        results.set(nodes, await usageDuring(site.cluster, work));
      });
    }
    rounds.push(results);
  }
  const row = (nodes: number): string[] => {
    const cell = (value: (own: Usage[], three: Usage[]) => number): string =>
      withRange(
        rounds.map((round) => value(round.get(nodes) ?? [], round.get(3) ?? [])),
        'ratio',
      );
    return [
      `${nodes} nodes`,
      cell((own) => busiest(own, 'cores')),
      cell((own, three) => busiest(own, 'cores') / busiest(three, 'cores')),
      cell((own) => busiest(own, 'diskBytes') / 1e6),
      cell((own, three) => busiest(own, 'diskBytes') / busiest(three, 'diskBytes')),
      cell((own) => busiest(own, 'networkBytes') / 1e6),
      cell((own, three) => busiest(own, 'networkBytes') / busiest(three, 'networkBytes')),
      cell((own) => own.reduce((sum, { cores }) => sum + cores, 0)),
    ];
  };
  return table([
    [
      `\`${load}\``,
      'CPU, cores',
      '÷ 3 nodes',
      'disk, MB/s',
      '÷ 3 nodes',
      'network, MB/s',
      '÷ 3 nodes',
      'CPU of all nodes',
    ],
    ...sizes.map(row),
  ]);
}

/** An open loop: a slow append does not delay the next. */
async function appendAtRate(
  { append }: Site,
  exponent: number,
  { seconds, rate, signal }: SpreadOptions,
): Promise<void> {
  const appends: Promise<unknown>[] = [];
  const startMs = performance.now();
  for (let index = 0; index < seconds * rate; index++) {
    const waitMs = startMs + (1000 * index) / rate - performance.now();
    if (waitMs > 0) await sleep(waitMs, undefined, { signal });
    const appended = append(((index * goldenRatio) % 1) ** exponent);
    // A failure is reported after the loop.
    appended.catch(() => undefined);
    appends.push(appended);
  }
  await Promise.all(appends);
}
