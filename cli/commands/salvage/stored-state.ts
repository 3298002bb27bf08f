/** Reads the stores of state machines that are not running, for `loglog recover` and `loglog salvage`. */
import { readdirSync, statSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { isPlaceholder } from '../../../common/ignore-file.js';
import { isDiskFull, StoreDamaged } from '../../../machine/failures.js';
import type { Database } from '../../../machine/level/level-database.js';
import { explainedByDamage, openDatabase } from '../../../machine/level/level-database.js';
import { LevelDisk } from '../../../machine/level/level-disk.js';
import type { Head as LevelHead } from '../../../machine/level/level-records.js';
import { StoreDirectory } from '../../../machine/level/store-directory.js';
import { findStore, hasDatabase } from '../../../machine/level/store-place.js';
import type { Head as SqliteHead } from '../../../machine/sqlite/sqlite-database.js';
import { findLibrary, headQuery, openReadOnly } from '../../../machine/sqlite/sqlite-database.js';
import { SqliteStore } from '../../../machine/sqlite/sqlite-store.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import type { StateStore } from '../../../machine/store/state-store.js';
import { LogLogError } from '../../../proto/errors.js';
import type { StorePosition } from '../../../server/index.js';
import { shardStoresIn } from '../../../streams/shards/shard-stores.js';

const ownerPattern = /^(?<name>.+) of cluster (?<logId>[0-9a-f]{64})$/s;

export interface StoredState {
  readonly path: string;
  /** The name of the machine. */
  readonly name: string;
  readonly logId: string;
  readonly store: StateStore<unknown>;
}

/** `path` is a LevelDB directory or a SQLite database. The caller closes the store. */
export async function openStoredState(path: string): Promise<StoredState> {
  const isDirectory = (await stat(path)).isDirectory();
  const unusable = (error: unknown): never => {
    if (!(error instanceof StoreDamaged)) throw error;
    const message = `${path} is damaged: ${String(error.cause)}; use that of another node, or leave it out`;
    throw new LogLogError('DATA_CORRUPT', message, { cause: error });
  };
  const owner =
    (isDirectory ? await levelHead(path).catch(unusable) : await sqliteHead(path))?.owner ?? '';
  const { name, logId } = ownerPattern.exec(owner)?.groups ?? {};
  if (name === undefined || logId === undefined) {
    const message =
      `${path} is not the store of a state machine; pass streams and jobs in the data directory, ` +
      'or the directory or database of your own machine';
    throw new LogLogError('CONFIG_INVALID', message);
  }
  const store = isDirectory
    ? await KeyValueStore.open(await LevelDisk.open(path, owner))
    : await SqliteStore.open(path, owner);
  return { path, name, logId, store };
}

export async function withStoredStates<Result>(
  paths: readonly string[],
  work: (stores: readonly StoredState[]) => Promise<Result>,
): Promise<Result> {
  const stores: StoredState[] = [];
  try {
    // With nothing else to salvage, an unused store is reported like any other wrong path.
    const used = paths.filter((path) => !isUnusedStreamStore(path));
    for (const path of used.length > 0 ? used : paths) stores.push(await openStoredState(path));
    return await work(stores);
  } finally {
    for (const { store } of stores) await store.close();
  }
}

/** The directory stays empty until the first use of the streams. */
function isUnusedStreamStore(path: string): boolean {
  return (
    basename(path) === 'streams' &&
    statSync(path).isDirectory() &&
    readdirSync(path).every(isPlaceholder)
  );
}

/** Undefined if the data directory has no readable store of this log. */
export async function findShardStore(
  data: string,
  logId: string,
): Promise<StorePosition | undefined> {
  const path = join(shardStoresIn(join(data, 'streams')), logId);
  try {
    const head = await levelHead(path);
    return head && positionAt(path, head);
  } catch (error) {
    if (error instanceof StoreDamaged) return undefined;
    if (!isDiskFull(error)) throw error;
    throw new LogLogError('RESOURCE_EXHAUSTED', `cannot open ${path}`, { cause: error });
  }
}

export function positionOf({
  path,
  logId,
  store,
}: StoredState): StorePosition & { readonly logId: string } {
  return { ...positionAt(path, store), logId };
}

function positionAt(
  path: string,
  { applied, metadata }: Pick<StateStore<unknown>, 'applied' | 'metadata'>,
): StorePosition {
  return { path, applied, lineage: metadata?.lineage, wasAhead: metadata?.doubt === 'ahead' };
}

/** Throws StoreDamaged. */
async function levelHead(given: string): Promise<LevelHead | undefined> {
  const directory = await findStore(given);
  // LevelDB would create a database in any other directory.
  if (!hasDatabase(directory)) return undefined;
  const held = await StoreDirectory.open(directory);
  let database: Database | undefined;
  try {
    database = await openDatabase(held);
    const head = await database.get('head');
    return head && (JSON.parse(head.toString()) as LevelHead);
  } catch (error) {
    throw error instanceof SyntaxError ? new StoreDamaged(error) : explainedByDamage(error);
  } finally {
    await database?.close();
    await held.close();
  }
}

async function sqliteHead(path: string): Promise<SqliteHead | undefined> {
  const database = openReadOnly(await findLibrary(), path);
  try {
    return database.prepare(headQuery).get() as SqliteHead | undefined;
  } catch {
    return undefined; // it has no such table, or is no database
  } finally {
    database.close();
  }
}
