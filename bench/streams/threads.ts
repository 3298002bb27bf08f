/** What `--streams-threads` takes off the node's thread. Two cores cannot show the throughput of more, but they show the CPU time. */
import { readdirSync, readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { peakResidentBytes } from '../../test/support/peak-memory.js';
import { repeat } from '../driving.js';
import { median, pairedRatio, ratioText } from '../ratio.js';
import { rate, table } from '../report.js';
import { inTurns } from '../run.js';
import { StreamsCluster } from './loglog-streams.js';
import { create } from './stream-requests.js';
import { runWrk, wrkScript } from './wrk.js';

const threadCounts = [1, 2, 4];
const streams = Array.from({ length: 256 }, (_, index) => `s${index}`);
const turnSeconds = 1;
const warmUpRounds = 10;

interface Turn {
  readonly perSecond: number;
  /** CPU time per append. */
  readonly nodeUs: number;
  readonly busiestHttpUs: number;
  readonly allUs: number;
}

/** Returns a Markdown table. */
export async function measureThreads(
  directory: string,
  rounds: number,
  signal: AbortSignal,
): Promise<string> {
  const script = join(directory, 'append.lua');
  await writeFile(script, wrkScript(streams));
  const nodes: StreamsCluster[] = [];
  const turnsAt = (connections: number): Promise<Turn[][]> =>
    inTurns(nodes, { rounds, warmUpRounds: connections > 1 ? warmUpRounds : 1 }, (node) => {
      signal.throwIfAborted();
      return takeTurn(node, script, connections);
    });
  try {
    for (const count of threadCounts) {
      const own = join(directory, String(count));
      await mkdir(own);
      const node = await StreamsCluster.start(own, 1, ['--streams-threads', String(count)]);
      nodes.push(node);
      const left = [...streams];
      await repeat(streams.length, 64, () => create(new URL(`${node.roots[0]}/${left.pop()}`)));
    }
    const [concurrent, sequential] = [await turnsAt(streams.length), await turnsAt(1)];
    const peaks = await Promise.all(nodes.map((node) => peakResidentBytes(pidOf(node))));
    return tableOf(concurrent, sequential, peaks);
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
}

function tableOf(concurrent: Turn[][], sequential: Turn[][], peaks: number[]): string {
  type Figure = (turn: Turn) => number;
  const busiestUs: Figure = ({ nodeUs, busiestHttpUs }) => Math.max(nodeUs, busiestHttpUs);
  const medians = (figure: Figure): string[] =>
    concurrent
      .map((turns) => median(turns.map(figure)))
      .map((value) => (value ? rate(value) : '–'));
  const ratios = ([one = [], ...others]: Turn[][], figure: Figure): string[] => [
    '–',
    ...others.map((turns) => ratioText(pairedRatio(turns.map(figure), one.map(figure)))),
  ];
  return table([
    ['one LogLog node, by `--streams-threads`', ...threadCounts.map(String)],
    ["CPU time per append of the node's thread, µs", ...medians((turn) => turn.nodeUs)],
    ['of the busiest HTTP thread, µs', ...medians((turn) => turn.busiestHttpUs)],
    ['of the whole process, µs', ...medians((turn) => turn.allUs)],
    ['of the busiest thread ÷ with one thread', ...ratios(concurrent, busiestUs)],
    ['projected limit, appends per second', ...medians((turn) => 1e6 / busiestUs(turn))],
    ['measured appends per second', ...medians((turn) => turn.perSecond)],
    ['÷ with one thread', ...ratios(concurrent, (turn) => turn.perSecond)],
    ['÷ with one thread, on one connection', ...ratios(sequential, (turn) => turn.perSecond)],
    ['peak resident memory, MiB', ...peaks.map((bytes) => rate(bytes / 2 ** 20))],
  ]).join('\n');
}

async function takeTurn(node: StreamsCluster, script: string, connections: number): Promise<Turn> {
  const pid = pidOf(node);
  const before = threadTimes(pid);
  const { origin } = new URL(node.roots[0] ?? '');
  const { appends, perSecond } = await runWrk(origin, script, connections, turnSeconds);
  const used = [...threadTimes(pid)].map(([id, { name, us }]) => ({
    id,
    name,
    us: (us - (before.get(id)?.us ?? 0)) / appends,
  }));
  const http = used.filter(({ name }) => name.startsWith('loglog http'));
  return {
    perSecond,
    nodeUs: used.find(({ id }) => id === pid)?.us ?? NaN,
    busiestHttpUs: Math.max(0, ...http.map(({ us }) => us)),
    allUs: used.reduce((sum, { us }) => sum + us, 0),
  };
}

function pidOf(node: StreamsCluster): number {
  return Number(node.processes.get('n1')?.processId);
}

/** By thread ID. Node.js passes the names of worker threads to the kernel since 24.6. */
function threadTimes(pid: number): Map<number, { name: string; us: number }> {
  const entries = readdirSync(`/proc/${pid}/task`).map((id) => {
    const read = (file: string): string => readFileSync(`/proc/${pid}/task/${id}/${file}`, 'utf8');
    return [Number(id), { name: read('comm'), us: parseInt(read('schedstat')) / 1000 }] as const;
  });
  return new Map(entries);
}
