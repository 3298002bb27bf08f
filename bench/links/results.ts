/** What `npm run bench -- links` measures, and its tables. */
import type { Ratio } from '../ratio.js';
import { pairedRatio, ratioText } from '../ratio.js';
import { table, titles } from '../report.js';
import type { AppendWorkload } from '../workloads.js';
import { burstKiB } from './network.js';
import type { SystemName } from './systems.js';
import { systemNames } from './systems.js';

export const linkWorkloads: readonly AppendWorkload[] = [
  { name: '100B-1024', kind: 'append', entryBytes: 100, inFlight: 1024 },
  { name: '1KiB-16', kind: 'append', entryBytes: 1024, inFlight: 16 },
  { name: '1KiB-512', kind: 'append', entryBytes: 1024, inFlight: 512 },
  { name: '16KiB-64', kind: 'append', entryBytes: 16 * 1024, inFlight: 64 },
  { name: '256KiB-8', kind: 'append', entryBytes: 256 * 1024, inFlight: 8 },
];

export const clientLinks = ['unlimited', 'limited'] as const;

export interface Scenario {
  readonly nodes: number;
  readonly client: (typeof clientLinks)[number];
}

/** The fewest that give a 95 % interval. */
export const rounds = 6;

export interface Turn {
  /** Counts acknowledged entries. */
  readonly bytesPerSecond: number;
  /** Bytes that the client's host sent, with all headers, per acknowledged byte. */
  readonly copies: number;
  readonly driverCores: number;
}

/** The medians of a system's turns. */
export interface Sample extends Turn {
  readonly system: SystemName;
  readonly workload: string;
  /** Bytes per second in each round. Absent in the files of earlier releases. */
  readonly rates?: readonly number[];
}

export type Row = Scenario & Sample;

/** Runs can be combined only if these are equal. */
export interface Settings {
  readonly mbit: number;
  readonly clientMbit: number;
  readonly clients: number;
  readonly warmUpSeconds: number;
  readonly seconds: number;
  /** The versions of the other systems. */
  readonly versions: readonly string[];
}

/** What `--json` writes. */
export interface Results {
  readonly day: string;
  readonly machine: string;
  readonly commands: readonly string[];
  readonly settings: Settings;
  readonly rows: readonly Row[];
}

const others = systemNames.filter((name) => name !== 'loglog');

export function combine([first, ...rest]: readonly Results[]): Results {
  if (first === undefined) throw new Error('there are no results');
  if (rest.some(({ settings }) => JSON.stringify(settings) !== JSON.stringify(first.settings))) {
    throw new Error('the results have different settings or versions; measure them again');
  }
  const rows = [first, ...rest].flatMap((results) => results.rows);
  const keys = rows.map((row) => `${row.nodes} ${row.client} ${row.workload} ${row.system}`);
  if (new Set(keys).size < keys.length) {
    throw new Error('two files hold the same measurement; pass only one of them');
  }
  return { ...first, commands: [first, ...rest].flatMap(({ commands }) => commands), rows };
}

export function markdownOf({ day, machine, commands, settings, rows }: Results): string {
  const { mbit, clientMbit, clients, warmUpSeconds, seconds, versions } = settings;
  const cores = Math.max(...rows.map(({ driverCores }) => driverCores));
  const tables = clientLinks.flatMap((client) => {
    const lines = linesOf(rows.filter((row) => row.client === client));
    if (lines.length === 0) return [];
    const link = client === 'limited' ? `limited to ${clientMbit} Mbit/s` : 'unlimited';
    const head = [
      ...['nodes', 'workload', ...systemNames.map((name) => titles[name])],
      ...[...others.map((name) => `÷ ${titles[name]}`), 'copies sent'],
    ];
    return [`The client's link is ${link}:`, table([head, ...lines.map(cellsOf)]).join('\n')];
  });
  return `${[
    `${day}; ${machine}. Each node's link is limited to ${mbit} Mbit/s in each direction, with bursts of ${burstKiB} KiB and no added delay. ${rounds} turns of ${Number((seconds / rounds).toFixed(2))} s with ${clients === 1 ? 'a new client' : `${clients} new clients`}, after a warm-up of ${warmUpSeconds} s.`,
    ['```sh', ...commands, '```'].join('\n'),
    ...tables,
    `MB/s of acknowledged entries. The last column has the bytes that LogLog's client sent per appended byte. All systems are driven from Node.js, which used at most ${cores.toFixed(2)} cores. ${versions.join('; ')}`.trim(),
  ].join('\n\n')}\n`;
}

/** One workload on one cluster size. */
interface Line {
  readonly nodes: number;
  readonly workload: string;
  readonly samples: ReadonlyMap<SystemName, Sample>;
}

function linesOf(rows: readonly Row[]): Line[] {
  const sizes = [...new Set(rows.map(({ nodes }) => nodes))].sort((one, other) => one - other);
  return sizes.flatMap((nodes) =>
    linkWorkloads.flatMap(({ name: workload }) => {
      const own = rows.filter((row) => row.nodes === nodes && row.workload === workload);
      const samples = new Map(own.map((row) => [row.system, row]));
      return own.length === 0 ? [] : [{ nodes, workload, samples }];
    }),
  );
}

function ratioOf({ samples }: Line, name: SystemName): Ratio | undefined {
  const [ours, theirs] = [samples.get('loglog'), samples.get(name)];
  const ratesOf = (sample: Sample): readonly number[] => sample.rates ?? [sample.bytesPerSecond];
  return ours && theirs && pairedRatio(ratesOf(ours), ratesOf(theirs));
}

function cellsOf(line: Line): string[] {
  const ours = line.samples.get('loglog');
  const shown = (value: number | undefined): string => value?.toFixed(2) ?? '–';
  const rates = systemNames.map((name) => line.samples.get(name)?.bytesPerSecond);
  const ratios = others.map((name) => ratioOf(line, name));
  return [
    String(line.nodes),
    `\`${line.workload}\``,
    ...rates.map((rate) => shown(rate && rate / 1e6)),
    ...ratios.map((ratio) =>
      ratio && ratio.max < 1 ? `**${ratioText(ratio)}**` : ratioText(ratio),
    ),
    ours?.copies.toFixed(1) ?? '–',
  ];
}
