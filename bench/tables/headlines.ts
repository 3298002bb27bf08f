/** The table of the README: absolute figures of the log, the event store and keys. */
import { table } from '../report.js';
import { conditionalRow } from './clusters.js';
import type { TableName, Turns } from './layout.js';
import { figureIn } from './layout.js';

const logTitles = {
  '100B-256': 'Appends of 100 B, 256 in flight',
  '100B-1': 'Appends of 100 B, one at a time',
  '1MiB': 'Appends of 1 MiB, 8 in flight',
  'read-1KiB': 'Entries of 1 KiB read',
  tail: 'Latency from an append to a reader',
};

const clusterKeyRows = ['`set`, concurrency 256', '`set`, concurrency 1'];

const systems = {
  loglog: 'LogLog',
  etcd: 'etcd',
  jetstreamSynced: 'JetStream, synced',
  redis: 'Redis',
};

export const headlineTables: readonly TableName[] = ['log', 'events', 'cluster-keys', 'keys'];

export function headlinesOf(tables: Partial<Record<TableName, Turns[]>>): string[] {
  const { log = [], events = [], 'cluster-keys': clusterKeys = [], keys = [] } = tables;
  const rows = Object.entries(logTitles).map(([row, title]) => [
    title,
    ...Object.keys(systems).map((system) => figureIn(log, row, system)),
  ]);
  const keyRows = clusterKeyRows.map((row) => [
    keyTitleOf(row),
    ...['loglog', 'etcd', 'nats'].map((system) => figureIn(clusterKeys, row, system)),
    figureIn(keys, row, 'redis'),
  ]);
  return table([
    ['Workload', ...Object.values(systems)],
    ...rows,
    [
      conditionalRow,
      figureIn(events, conditionalRow, 'loglog'),
      '–',
      figureIn(events, conditionalRow, 'nats'),
      '–',
    ],
    ...keyRows,
  ]);
}

function keyTitleOf(row: string): string {
  return `Keys: ${row}`.replace(/concurrency (\d+)/, (_, count: string) =>
    count === '1' ? 'one at a time' : `${count} in flight`,
  );
}
