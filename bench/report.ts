/** Formats results as Markdown, and writes them into the published pages. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { repositoryRoot } from '../test/project/repository.js';
import type { Contender, ContenderName } from './contender.js';
import { contenderNames } from './contender.js';
import { ratioText, tieOf } from './ratio.js';
import type { Result, Summary, WorkloadResult } from './results.js';
import { isLatency } from './workloads.js';

export const titles: Record<ContenderName, string> = {
  loglog: 'LogLog',
  control: 'LogLog again',
  etcd: 'etcd',
  jetstream: 'JetStream',
  jetstreamSynced: 'JetStream, synced',
  redis: 'Redis',
  ursula: 'Ursula',
  external: 'server',
};

const acknowledgedAfter: Record<ContenderName, string> = {
  loglog: 'a quorum has synced',
  control: 'a quorum has synced',
  etcd: 'a quorum has synced',
  jetstream: 'a quorum has **received** it (synced every 2 minutes)',
  jetstreamSynced: 'a quorum has synced',
  redis: 'the primary has synced, a replica has **received** it',
  ursula: 'a quorum has synced',
  external: 'unknown',
};

/** More than this of a core, with this much of the machine idle: the driver is what was measured. */
const driverCoresMax = 0.9;
const idleCoresMax = 0.5;

export interface ReportContext {
  readonly contenders: readonly {
    readonly contender: Pick<Contender, 'name' | 'notes'>;
    readonly version: string;
  }[];
  readonly missing: readonly ContenderName[];
  readonly machine: string;
  readonly command: string;
  /** A string after a round trip through JSON. */
  readonly date: Date | string;
  readonly rounds: number;
  readonly turnSeconds: number;
  readonly warmUpSeconds: number;
  readonly coldSeconds: number;
}

/** What `--json` writes. */
export interface SavedResults extends Summary {
  /** The name of the benchmark in scripts/bench.mjs. */
  readonly script: string;
  readonly context: ReportContext;
  /** Markdown for measurements that have no competitor. */
  readonly appendix?: string;
}

export function markdownOf(results: SavedResults): string {
  const { workloads, context, appendix = '' } = results;
  const comparison = workloads.length === 0 ? '' : reportOf(results, context);
  return `${`${comparison}\n${appendix}`.trim()}\n`;
}

export function reportOf(summary: Summary, context: ReportContext): string {
  const names = contenderNames.filter((name) =>
    context.contenders.some(({ contender }) => contender.name === name),
  );
  const doubts = doubtsAbout(summary);
  return [
    ...introduction(context),
    '',
    ...ratioTable(summary, names),
    ...figureTable(summary, names),
    '',
    ...coldRatios(summary, names, context),
    ...(doubts.length === 0 ? [] : ['Doubtful:', '', ...doubts.map((line) => `- ${line}`), '']),
    ...context.contenders.map(
      ({ contender, version }) =>
        `- **${titles[contender.name]}** (${version}): ${contender.notes}${driverShare(summary, contender.name)}`,
    ),
    ...context.missing.map((name) => `- **${titles[name]}** was not installed.`),
    '',
  ].join('\n');
}

/** A contender whose driver uses a whole core while the machine is idle: the driver was measured. */
export function doubtsAbout({ workloads }: Summary): string[] {
  return workloads.flatMap((workload) =>
    contenderNames
      .filter((name) => isHeldBack(workload[name]))
      .map((name) => `${workload.name}: ${titles[name]} may be limited by its driver`),
  );
}

/** Replaces the text between the marks of a script in a page, or appends it there. */
export async function writeReport(script: string, report: string, page: string): Promise<void> {
  const path = join(repositoryRoot, page);
  const begin = `<!-- Written by \`npm run bench -- ${script}\`: -->`;
  const end = `<!-- Up to here: ${script}. -->`;
  const old = existsSync(path) ? readFileSync(path, 'utf8') : '# Benchmarks\n';
  const [before = '', rest] = old.split(begin);
  const after = rest?.split(end)[1] ?? '\n';
  const text = `${before.trimEnd()}\n\n${begin}\n\n${report}\n${end}\n${after}`;
  const config = await resolveConfig(path);
  writeFileSync(path, await format(text, { ...config, filepath: path }));
}

/** Omitted for etcd, whose load generator is a separate process. */
function driverShare({ workloads }: Summary, name: ContenderName): string {
  if (name === 'etcd') return '';
  const cores = Math.max(...workloads.map((workload) => workload[name]?.driverCores ?? 0));
  return ` The load generator used at most ${cores.toFixed(2)} cores.`;
}

function introduction(context: ReportContext): string[] {
  const { date, machine, command, rounds, turnSeconds, warmUpSeconds } = context;
  const day = new Date(date).toISOString().slice(0, 10);
  return [
    `${day}; ${machine}. ${rounds} turns of ${turnSeconds} s each, after a warm-up of ${warmUpSeconds} s.`,
    '',
    '```sh',
    command,
    '```',
  ];
}

function ratioTable({ workloads }: Summary, names: readonly ContenderName[]): string[] {
  const others = names.filter((name) => name !== 'loglog');
  if (others.length === 0 || others.length === names.length) return [];
  const rows = workloads.map((workload) => [
    `\`${workload.name}\``,
    ...others.map((name) => ratioOf(workload, name)),
  ]);
  return [...table([['LogLog ÷', ...others.map((name) => titles[name])], ...rows]), ''];
}

function figureTable({ workloads }: Summary, names: readonly ContenderName[]): string[] {
  return table([
    ['entries per second; p50 / p99 in ms', ...names.map((name) => titles[name])],
    ['acknowledged after', ...names.map((name) => acknowledgedAfter[name])],
    ...workloads.map((workload) => [
      `\`${workload.name}\``,
      ...names.map((name) => figureOf(workload.name, workload[name])),
    ]),
  ]);
}

/** Against the peer that is closest in durability and design. */
function coldRatios(
  { workloads }: Summary,
  names: readonly ContenderName[],
  { coldSeconds }: ReportContext,
): string[] {
  const peer = names.find((name) => name === 'jetstreamSynced' || name === 'ursula');
  if (peer === undefined) return [];
  const ratios = workloads.flatMap(({ name, loglog, [peer]: other }) => {
    const ratio = Number(loglog?.coldEntriesPerSecond) / Number(other?.coldEntriesPerSecond);
    return isLatency(name) || !Number.isFinite(ratio) ? [] : `\`${name}\` ${ratio.toFixed(2)}`;
  });
  if (ratios.length === 0) return [];
  const what = `In the first ${coldSeconds} s of a new cluster, LogLog ÷ ${titles[peer]} was`;
  return [`${what}, in a single turn: ${ratios.join(', ')}.`, ''];
}

export function table([head = [], ...rows]: readonly (readonly string[])[]): string[] {
  return [head, head.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`);
}

function figureOf(workload: string, result: Result | undefined): string {
  if (result === undefined) return '–';
  const { entriesPerSecond, latencyMs } = result;
  const latency = latencyMs && [latencyMs.p50, latencyMs.p99].map(milliseconds).join('/');
  if (latency === null) return rate(entriesPerSecond);
  return isLatency(workload) ? latency : `${rate(entriesPerSecond)}; ${latency}`;
}

function ratioOf(workload: WorkloadResult, name: Exclude<ContenderName, 'loglog'>): string {
  const ratio = workload.ratios[name];
  const isBold = ratio !== undefined && !tieOf(ratio) && isBehind(workload.name, ratio.median);
  return isBold ? `**${ratioText(ratio)}**` : ratioText(ratio);
}

function isBehind(workload: string, ratio: number): boolean {
  return isLatency(workload) ? ratio > 1 : ratio < 1;
}

function isHeldBack(result: Result | undefined): boolean {
  if (result === undefined) return false;
  return result.driverCores > driverCoresMax && result.idleCores > idleCoresMax;
}

export function rate(entriesPerSecond: number): string {
  const digits = entriesPerSecond < 100 ? 1 : 0;
  return entriesPerSecond.toLocaleString('en-US', { maximumFractionDigits: digits });
}

export function milliseconds(value: number): string {
  return value < 10 ? value.toFixed(2) : value.toFixed(0);
}
