/** The published tables, and how the turns of several runs become their cells. */
import type { Ratio } from '../ratio.js';
import { median, pairedRatio, ratioOverRuns, ratioText, tieOf } from '../ratio.js';
import { milliseconds, rate, table } from '../report.js';
import { isLatency, isWorkload, titleOf } from '../workloads.js';

/** The figures of one run, by row and system. */
export type Turns = Record<string, Record<string, number[]>>;

/** The figure of the system `of`, or its ratio to the system `by`. */
type Column = readonly [title: string, of: string, by?: string];

const ofCluster: readonly Column[] = [
  ['LogLog', 'loglog'],
  ['÷ itself', 'loglog', 'control'],
];

const ofOneNode: readonly Column[] = [
  ['One node', 'embedded'],
  ['÷ itself', 'embedded', 'control'],
  ['÷ Redis', 'embedded', 'redis'],
];

const ofThreeNodes: readonly Column[] = [
  ['Three nodes', 'three-nodes'],
  ['÷ Redis', 'three-nodes', 'redis'],
];

export const layouts = {
  log: [
    ...ofCluster,
    ['÷ etcd', 'loglog', 'etcd'],
    ['÷ JetStream, synced', 'loglog', 'jetstreamSynced'],
    ['÷ JetStream', 'loglog', 'jetstream'],
    ['÷ Redis', 'loglog', 'redis'],
  ],
  http: [...ofCluster, ['÷ Ursula', 'loglog', 'ursula']],
  jobs: [...ofOneNode, ['÷ PostgreSQL', 'embedded', 'postgres'], ...ofThreeNodes],
  keys: [...ofOneNode, ...ofThreeNodes],
  'cluster-keys': [...ofCluster, ['÷ etcd', 'loglog', 'etcd'], ['÷ NATS KV', 'loglog', 'nats']],
  events: [...ofCluster, ['÷ JetStream, synced', 'loglog', 'nats']],
  emulated: [...ofCluster, ['÷ NATS', 'loglog', 'nats']],
} satisfies Record<string, readonly Column[]>;

export type TableName = keyof typeof layouts;

/** Each run contributes one value: the median of the ratios of its turns. */
export function ratioIn(
  runs: readonly Turns[],
  row: string,
  of: string,
  by: string,
): Ratio | undefined {
  const ratios = runs.map((turns) => pairedRatio(turns[row]?.[of] ?? [], turns[row]?.[by] ?? []));
  return ratioOverRuns(ratios.flatMap((ratio) => ratio?.median ?? []));
}

/** The median over the runs, with its unit. */
export function figureIn(runs: readonly Turns[], row: string, system: string): string {
  const figure = median(runs.map((turns) => median(turns[row]?.[system] ?? [])));
  return isLatency(row) ? `${milliseconds(figure)} ms` : `${rate(figure)}/s`;
}

export function tableOf(name: TableName, runs: readonly Turns[]): string[] {
  const columns: readonly Column[] = layouts[name];
  const rows = Object.keys(runs[0] ?? {}).map((row) => [
    isWorkload(row) ? titleOf(row) : row,
    ...columns.map((column) => cellOf(runs, row, column)),
  ]);
  return table([['Workload', ...columns.map(([title]) => title)], ...rows]);
}

/** A ratio is bold where LogLog is behind another system. */
function cellOf(runs: readonly Turns[], row: string, [, of, by]: Column): string {
  if (by === undefined) return figureIn(runs, row, of);
  const ratio = ratioIn(runs, row, of, by);
  const text = ratioText(ratio).replace(/^\w+: /, '');
  if (ratio === undefined || tieOf(ratio) !== undefined || by === 'control') return text;
  return ratio.median > 1 === isLatency(row) ? `**${text}**` : text;
}
