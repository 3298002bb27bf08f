/** The table of the README: absolute figures of the log beside its peers, and the row in which LogLog is furthest behind. */
import { table } from '../report.js';
import type { Turns } from './layout.js';
import { figureIn, ratioIn } from './layout.js';

const logTitles = {
  '100B-256': 'Appends of 100 B, 256 in flight',
  '100B-1': 'Appends of 100 B, one at a time',
  '1MiB': 'Appends of 1 MiB, 8 in flight',
  'read-1KiB': 'Entries of 1 KiB read',
  tail: 'Latency from an append to a reader',
};

const systems = {
  loglog: 'LogLog',
  etcd: 'etcd',
  jetstreamSynced: 'JetStream, synced',
  redis: 'Redis',
};

export function headlinesOf(log: readonly Turns[], keys: readonly Turns[]): string[] {
  const rows = Object.entries(logTitles).map(([row, title]) => [
    title,
    ...Object.keys(systems).map((system) => figureIn(log, row, system)),
  ]);
  const ratioOf = (row: string): number => ratioIn(keys, row, 'three-nodes', 'redis')?.median ?? 1;
  const [worst = ''] = Object.keys(keys[0] ?? {}).toSorted((a, b) => ratioOf(a) - ratioOf(b));
  const [own, redis] = [figureIn(keys, worst, 'three-nodes'), figureIn(keys, worst, 'redis')];
  return table([
    ['Workload', ...Object.values(systems)],
    ...rows,
    [`Keys: ${worst}`, own, '–', '–', redis],
  ]);
}
