/** Salvages the reserved log, shards and other named logs into the data directory of a node whose default log is intact. */
import { isShardName } from '../../../common/stream-names.js';
import { LogLogError } from '../../../proto/errors.js';
import { machineLogName } from '../../../proto/machine-log.js';
import type { NodeNames, SeedTarget } from '../../../server/index.js';
import {
  addSeededReplica,
  findUsableReplica,
  logNamesIn,
  readSeedTarget,
  retireForeignReplicas,
} from '../../../server/index.js';
import { routeOf } from '../../../streams/shards/restore-routes.js';
import { shardOf } from '../../../streams/state/routes.js';
import type { Salvaged } from './seeds.js';
import { checkStores, environment, salvagedFrom, seedOf } from './seeds.js';
import { anyPathIn, isShardStore } from './shards.js';
import type { StoredState } from './stored-state.js';
import { positionOf } from './stored-state.js';

export interface NamedLogsRequest extends NodeNames {
  readonly data: string;
  readonly defaultLogId: string;
  readonly log: string | undefined;
  readonly onWarning: (message: string) => void;
}

/** The caller holds the lock on the data directory. Checks all stores before it changes anything. */
export async function salvageNamedLogs(
  stores: readonly StoredState[],
  request: NamedLogsRequest,
): Promise<Salvaged[]> {
  const { data, defaultLogId, onWarning } = request;
  const own = stores.find(({ logId }) => logId === defaultLogId);
  // The new log would lack every machine whose store is not given, so the operator has to select it.
  if (own !== undefined && request.log !== machineLogName) {
    const message =
      `${own.path} belongs to log ${machineLogName} of the node in ${data}; to replace that log, pass the stores of all its machines and ` +
      `--log ${machineLogName}; to create a new cluster, use an empty directory; to salvage only shards, pass their stores in streams/shards`;
    throw new LogLogError('DIRECTORY_NOT_EMPTY', message);
  }
  const target = await readSeedTarget(environment, data, request);
  if (request.log === machineLogName) checkReservedLog(stores, target);
  const salvaged: Salvaged[] = [];
  for (const [name, ofLog] of await byLogName(stores, target, request.log)) {
    const obstacle = await obstacleTo(name, ofLog, target);
    if (obstacle !== undefined) {
      onWarning(`skipping log ${name}: ${obstacle}`);
      continue;
    }
    await addSeededReplica(environment, target, name, ofLog.map(seedOf));
    salvaged.push(...ofLog.map((store) => salvagedFrom(store, name)));
  }
  if (salvaged.length > 0) return salvaged;
  throw new LogLogError(
    'DIRECTORY_NOT_EMPTY',
    `${data} has a usable replica of each log; see the warnings above`,
  );
}

function checkReservedLog(
  stores: readonly StoredState[],
  { data, machineLogId }: SeedTarget,
): void {
  if (machineLogId === undefined) {
    const message = `the default log in ${data} still has the state machines, and moves them when the node starts; to create a new cluster from the stores, use an empty directory`;
    throw new LogLogError('DIRECTORY_NOT_EMPTY', message);
  }
  const other = stores.find(({ logId }) => logId !== machineLogId);
  if (other === undefined) return;
  const message = `${other.path} is not a store of log ${machineLogName} of the node in ${data}; check --log`;
  throw new LogLogError('CONFIG_INVALID', message);
}

async function byLogName(
  stores: readonly StoredState[],
  { data, catalogue }: SeedTarget,
  given: string | undefined,
): Promise<Map<string, StoredState[]>> {
  const names = await logNamesIn(environment.disk, data, catalogue);
  const logs = new Map<string, StoredState[]>();
  for (const store of stores) {
    const known = names.get(store.logId);
    const name = given ?? known;
    if (name === undefined) {
      const message =
        `${store.path} belongs to no log that the node in ${data} knows; to add it as a named log, pass the name ` +
        'as --log; to create a new cluster, use an empty directory';
      throw new LogLogError('DIRECTORY_NOT_EMPTY', message);
    }
    if (known === undefined ? !mayBelongTo(name, store) : known !== name)
      throw new LogLogError(
        'CONFIG_INVALID',
        `${store.path} is not a store of log ${name}; check --log`,
      );
    logs.set(name, [...(logs.get(name) ?? []), store]);
  }
  for (const each of logs.values()) checkStores(each, 'with --log, pass the stores of one log');
  return logs;
}

/** Streams in the wrong shard would be listed, but not found. */
function mayBelongTo(log: string, store: StoredState): boolean {
  if (!isShardName(log)) return !isShardStore(store);
  const path = anyPathIn(store);
  if (path === undefined) return isShardStore(store);
  const route = routeOf(log, path);
  return route !== undefined && shardOf([route], path)?.log === log;
}

/** A replica has more than the stores: the last commands, other entries and cursors. */
async function obstacleTo(
  name: string,
  stores: readonly StoredState[],
  target: SeedTarget,
): Promise<string | undefined> {
  const { disk } = environment;
  const replica = await findUsableReplica(disk, target.data, name, stores.map(positionOf));
  if (replica === undefined) return undefined;
  if (!replica.isRegistered) {
    // An earlier run may have been interrupted before this step.
    await retireForeignReplicas(disk, target, name);
    return `${replica.location} has an unregistered copy; adopt it, or remove that directory`;
  }
  // Otherwise an application has created the log again, and adoption asks before it replaces that one.
  if (!stores.some(({ logId }) => logId === replica.logId)) return undefined;
  return `its replica in ${replica.location} is intact; if the log has no quorum, run 'loglog recover --log ${name}'`;
}
