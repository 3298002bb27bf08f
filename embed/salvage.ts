/** Creates a single-node cluster from the stores of state machines whose log is lost. */
import { readdir, stat } from 'node:fs/promises';
import { printable } from '../common/printable.js';
import { systemClock, systemRandom } from '../common/system.js';
import { snapshotOf } from '../machine/snapshots/detached-snapshot.js';
import { KeyValueStore } from '../machine/store/key-value-store.js';
import type { Database } from '../machine/level/level-database.js';
import { openDatabase } from '../machine/level/level-database.js';
import { LevelDisk } from '../machine/level/level-disk.js';
import { StoreDirectory } from '../machine/level/store-directory.js';
import type { Head } from '../machine/sqlite/sqlite-database.js';
import { findLibrary, headQuery, openReadOnly } from '../machine/sqlite/sqlite-database.js';
import { SqliteStore } from '../machine/sqlite/sqlite-store.js';
import type { StateStore } from '../machine/store/state-store.js';
import { LogLogError } from '../proto/errors.js';
import type { SeededCluster } from '../server/index.js';
import { createSeededLog, systemDisk } from '../server/index.js';
import { isTiered } from '../streams/state/packing.js';
import { machineName as streamsMachine } from '../streams/state/stream-command.js';

const ownerPattern = /^(?<name>.+) of cluster (?<logId>[0-9a-f]{64})$/s;

export interface Salvaged {
  readonly machine: string;
  /** The offset of the lost log that its state had reached. */
  readonly applied: number;
}

interface Source {
  readonly path: string;
  readonly name: string;
  readonly logId: string;
  readonly store: StateStore<unknown>;
}

/** Each path is a LevelDB directory or a SQLite database. Their content is not changed. */
export async function salvage(
  paths: readonly string[],
  directory: string,
  cluster: SeededCluster,
): Promise<Salvaged[]> {
  const sources: Source[] = [];
  try {
    for (const path of paths) sources.push(await openSource(path));
    sources.forEach((source, i) => check(source, sources.slice(0, i)));
    const seeds = sources.map(({ name, store }) => ({
      name,
      applied: store.applied,
      snapshotAt: (offset: number) => snapshotOf(name, store, offset),
    }));
    const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
    await createSeededLog(environment, directory, cluster, seeds);
    return seeds.map(({ name, applied }) => ({ machine: name, applied }));
  } finally {
    for (const { store } of sources) await store.close();
  }
}

async function openSource(path: string): Promise<Source> {
  const isDirectory = (await stat(path)).isDirectory();
  const owner = (isDirectory ? await levelOwner(path) : await sqliteOwner(path)) ?? '';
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

function check({ path, name, logId, store }: Source, others: readonly Source[]): void {
  const invalid = (reason: string): LogLogError =>
    new LogLogError('CONFIG_INVALID', `${path} ${reason}`);
  // An interrupted rebuild leaves a store at offset 0, and so does damage.
  if (store.applied === 0)
    throw new LogLogError(
      'DATA_CORRUPT',
      `${path} is damaged or incomplete; use that of another node, or leave it out`,
    );
  if (others.some((other) => other.logId !== logId))
    throw invalid(
      'belongs to another log than the stores before it; pass only stores of the default log, ' +
        'because the machines of a named log are rebuilt from its replica in logs/',
    );
  if (others.some((other) => other.name === name))
    throw invalid(`is a second store of machine ${printable(name)}; pass only the most recent one`);
  if (name === streamsMachine && store instanceof KeyValueStore && isTiered(store))
    throw invalid('has tiered streams, whose data is in the archive; restore the archive instead');
}

async function levelOwner(directory: string): Promise<string | undefined> {
  // LevelDB would create a database in any other directory.
  if (!(await readdir(directory)).includes('CURRENT')) return undefined;
  const held = await StoreDirectory.open(directory);
  let database: Database | undefined;
  try {
    database = await openDatabase(held);
    const head = await database.get('head');
    return head && (JSON.parse(head.toString()) as { readonly owner: string }).owner;
  } finally {
    await database?.close();
    await held.close();
  }
}

async function sqliteOwner(path: string): Promise<string | undefined> {
  const database = openReadOnly(await findLibrary(), path);
  try {
    return (database.prepare(headQuery).get() as Head | undefined)?.owner;
  } catch {
    return undefined; // it has no such table, or is no database
  } finally {
    database.close();
  }
}
