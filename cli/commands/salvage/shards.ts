/**
 * Salvages the shards of a cluster whose catalogue is lost. A store records only the id of its log, so its name comes
 * from the label of a replica, or from the route of one of its streams.
 */
import { readdir } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import { systemCodeOf } from '../../../common/system-codes.js';
import { quotedCommand } from '../../../common/shell-commands.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { asLogLogError } from '../../../proto/errors.js';
import type { SeedTarget } from '../../../server/index.js';
import {
  addSeededReplica,
  findUsableReplica,
  logNamesIn,
  retireForeignReplicas,
} from '../../../server/index.js';
import { shardStoresIn, shardStoresName } from '../../../streams/shards/shard-stores.js';
import { routesIn, shardOf } from '../../../streams/state/routes.js';
import type { Route } from '../../../streams/state/stream-command.js';
import { machineName } from '../../../streams/state/stream-command.js';
import { streamKey } from '../../../streams/state/stream-record.js';
import type { Salvaged } from './seeds.js';
import { checkStore, environment, salvagedFrom, seedOf } from './seeds.js';
import type { StoredState } from './stored-state.js';
import { openStoredState, positionOf } from './stored-state.js';

/** `omitted` are the shards that the new cluster lacks for this reason. */
export type Warn = (message: string, omitted?: readonly string[]) => void;

interface Identified {
  /** The most recent store of each shard, by log name. */
  readonly named: ReadonlyMap<string, StoredState>;
  /** The offsets of the stores that have neither a label nor a stream, by log id. */
  readonly empty: ReadonlyMap<string, number>;
}

export function isShardStore({ path, name }: StoredState): boolean {
  return name === machineName && basename(dirname(resolve(path))) === shardStoresName;
}

/** The path of one stream; undefined if the store has none. */
export function anyPathIn({ store }: StoredState): string | undefined {
  if (!(store instanceof KeyValueStore)) return undefined;
  const [entry] = store.entries({ prefix: streamKey(''), limit: 1 });
  return entry?.[0].slice(streamKey('').length);
}

/** `root` is the store of the reserved log, whose shards are found below it. `given` are those of other nodes. */
export async function salvageShards(
  root: StoredState,
  given: readonly StoredState[],
  target: SeedTarget,
  warn: Warn,
): Promise<Salvaged[]> {
  const routes = root.store instanceof KeyValueStore ? routesIn(root.store) : [];
  const oldData = dirname(resolve(root.path));
  const found: StoredState[] = [];
  try {
    for (const path of await storePathsIn(shardStoresIn(root.path))) {
      if (given.some((store) => resolve(store.path) === resolve(path))) continue;
      await openStoredState(path).then((store) => found.push(store), skipping(warn));
    }
    const labels = await Promise.all(
      [oldData, target.data].map((data) => logNamesIn(environment.disk, data)),
    );
    const names = new Map(labels.flatMap((each) => [...each]));
    const { named, empty } = identify([...given, ...found], routes, names, warn);
    const salvaged: Salvaged[] = [];
    const missing: string[] = [];
    for (const log of routes.flatMap(({ logs }) => logs)) {
      const store = named.get(log);
      if (await hasReplica(log, store, oldData, target, warn)) continue;
      if (store === undefined) {
        missing.push(log);
        continue;
      }
      await addSeededReplica(environment, target, log, [seedOf(store)]);
      salvaged.push(salvagedFrom(store, log));
    }
    // With fewer empty stores, any of these shards may be the one whose streams are on another node.
    if (missing.length === empty.size)
      return [
        ...salvaged,
        ...(await addEmptyShards(missing, Math.max(0, ...empty.values()), root, target)),
      ];
    for (const route of routes) warnOfMissing(route, missing, warn);
    return salvaged;
  } finally {
    for (const { store } of found) await store.close();
  }
}

async function storePathsIn(directory: string): Promise<string[]> {
  try {
    return (await readdir(directory)).toSorted().map((name) => join(directory, name));
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return [];
    throw error;
  }
}

/** One unusable store must not hold back the other shards. */
function skipping(warn: Warn): (error: unknown) => void {
  return (error) => {
    const { code, message } = asLogLogError(error);
    if (code !== 'DATA_CORRUPT' && code !== 'CONFIG_INVALID') throw error;
    warn(`skipping a shard: ${message}`);
  };
}

function identify(
  stores: readonly StoredState[],
  routes: readonly Route[],
  names: ReadonlyMap<string, string>,
  warn: Warn,
): Identified {
  const named = new Map<string, StoredState>();
  const empty = new Map<string, number>();
  // The most recent store of each shard comes last.
  for (const state of stores.toSorted((a, b) => a.store.applied - b.store.applied)) {
    try {
      checkStore(state);
    } catch (error) {
      skipping(warn)(error);
      continue;
    }
    const path = anyPathIn(state);
    const log =
      names.get(state.logId) ?? (path === undefined ? undefined : shardOf(routes, path)?.log);
    if (log !== undefined && routes.some(({ logs }) => logs.includes(log))) named.set(log, state);
    else if (path === undefined) empty.set(state.logId, state.store.applied);
    else
      warn(
        `skipping ${state.path}: its streams have no route; use a more recent store of log _machines`,
      );
  }
  return { named, empty };
}

/** A usable replica has more than the store, so it is recovered instead. */
async function hasReplica(
  log: string,
  store: StoredState | undefined,
  oldData: string,
  target: SeedTarget,
  warn: Warn,
): Promise<boolean> {
  const { disk } = environment;
  const stores = store === undefined ? [] : [positionOf(store)];
  const copied = await findUsableReplica(disk, target.data, log, stores);
  if (copied?.isRegistered === false) await retireForeignReplicas(disk, target, log);
  if (copied !== undefined) return true;
  const left = await findUsableReplica(disk, oldData, log, stores);
  if (left === undefined) return false;
  warn(
    `shard ${log} has an intact replica; copy ${left.location} to ${join(target.data, 'logs')}, and run 'loglog recover --all'`,
    [log],
  );
  return true;
}

/** Shards have the version of the default log. Stream ids are offsets, so these logs begin after all earlier ones. */
async function addEmptyShards(
  logs: readonly string[],
  applied: number,
  root: StoredState,
  target: SeedTarget,
): Promise<Salvaged[]> {
  const store = await KeyValueStore.open(null);
  await store.advance(applied, { version: root.store.metadata?.version ?? 1 });
  for (const log of logs)
    await addSeededReplica(environment, target, log, [seedOf({ name: machineName, store })]);
  return logs.map((log) => ({ machine: machineName, applied, log }));
}

function warnOfMissing({ prefix, logs }: Route, missing: readonly string[], warn: Warn): void {
  const names = logs.filter((log) => missing.includes(log));
  if (names.length === 0) return;
  warn(
    `the streams under '${prefix}' in ${names.join(', ')} were not salvaged, because no store has them; ` +
      'restore those logs, or repeat this command with an empty directory and the stores in streams/shards of the ' +
      'other nodes; to create them empty, run ' +
      quotedCommand('streams shard', [prefix], ['--logs', String(logs.length)]),
    names,
  );
}
