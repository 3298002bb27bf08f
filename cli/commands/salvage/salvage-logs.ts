/**
 * Rebuilds lost logs from the stores of their state machines: as a new cluster, or as an unregistered replica in a node.
 * A new cluster or named log gets a new id, so a store that was not salvaged is never rebuilt from one that was.
 */
import { join } from 'node:path';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import type { SeededCluster } from '../../../server/index.js';
import { createSeededLog, defaultLogIdIn, whileLocked } from '../../../server/index.js';
import { machineName as streamsMachine } from '../../../streams/state/stream-command.js';
import { salvageNamedLogs } from './named-logs.js';
import type { Salvaged } from './seeds.js';
import { checkStores, environment, salvagedFrom, seedOf } from './seeds.js';
import type { Warn } from './shards.js';
import { isShardStore, salvageShards } from './shards.js';
import type { StoredState } from './stored-state.js';
import { withStoredStates } from './stored-state.js';

export type { Salvaged };

export interface SalvageOptions {
  /** The named log of the stores, for a node that does not know their log. */
  readonly log?: string | undefined;
  /** Called for each log that is left out. */
  readonly onWarning?: Warn;
}

/**
 * Each path is a LevelDB directory or a SQLite database. Their content is not changed. If the directory is that of a
 * node, the stores must belong to named logs, or to the reserved log if `log` selects it.
 */
export async function salvage(
  paths: readonly string[],
  directory: string,
  cluster: SeededCluster,
  { log, onWarning = () => {} }: SalvageOptions = {},
): Promise<Salvaged[]> {
  const defaultLogId = await defaultLogIdIn(environment.disk, directory);
  if (defaultLogId !== undefined) {
    const request = { ...cluster, data: directory, defaultLogId, log, onWarning };
    return whileLocked(environment.disk, directory, () =>
      withStoredStates(paths, (stores) => salvageNamedLogs(stores, request)),
    );
  }
  if (log !== undefined) throw needsNode(`log ${log}`, directory);
  return withStoredStates(paths, (stores) => salvageCluster(stores, directory, cluster, onWarning));
}

async function salvageCluster(
  stores: readonly StoredState[],
  data: string,
  cluster: SeededCluster,
  onWarning: Warn,
): Promise<Salvaged[]> {
  const shardStores = stores.filter(isShardStore);
  const own = stores.filter((store) => !isShardStore(store));
  const root = own.find(({ name }) => name === streamsMachine);
  if (root === undefined && shardStores.length > 0) throw needsNode('a shard', data);
  checkStores(
    own,
    "pass only stores of log _machines, and afterwards run 'loglog salvage' for those of each named log",
  );
  const salvaged = own.map((store) => salvagedFrom(store));
  await createSeededLog(environment, data, cluster, own.map(seedOf), {
    async addReplicas(format) {
      const target = { ...format, data, catalogue: [] };
      if (root !== undefined)
        salvaged.push(...(await salvageShards(root, shardStores, target, onWarning)));
    },
    onFailure({ log, error }) {
      const { code, message } = asLogLogError(error);
      if (code === 'RESOURCE_EXHAUSTED' || code === 'DISK_FAILED') throw error;
      onWarning(`cannot recover the replica of log ${log}: ${message}`, [log]);
    },
  });
  // With this directory, commands such as `loglog logs adopt` can run the node before its application starts.
  await environment.disk.makeDirectory(join(data, 'streams'));
  return salvaged;
}

function needsNode(subject: string, directory: string): LogLogError {
  const message =
    `${subject} can be salvaged only into the data directory of a node, and ${directory} is none; ` +
    'check --data, or first restore or salvage the default log';
  return new LogLogError('CONFIG_INVALID', message);
}
