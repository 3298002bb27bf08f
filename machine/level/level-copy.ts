/**
 * Replaces the files of a LevelDB with new ones that have only its live records. A compaction would not do: it skips the tables
 * of the last level, and the manifest and the file LOG keep the names of keys.
 *
 * The copy is built in a subdirectory while the store is in use, and receives every batch too. Its empty file `complete` is the
 * commit point. An opening discards a copy without that file, and installs one that has it.
 */
import { copyFile, link, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { StoredValue } from '../store/state-disk.js';
import type { Operation } from './level-batch.js';
import { batchOptions } from './level-batch.js';
import type { Database, DatabaseOptions } from './level-database.js';
import type { SliceReader } from './level-slices.js';
import { openRepaired } from './shadowed-records.js';
import { StoreDirectory } from './store-directory.js';
import { syncDirectory } from './store-files.js';

const copyName = 'rewrite';
const markerName = 'complete';

/** LevelDB's files without its lock, and the marker of shadowed-records.ts. */
const databaseFile = /^(\d+\.(ldb|sst|log|dbtmp)|MANIFEST-\d+|CURRENT|LOG(\.old)?|opened)$/;

/** A write of the store waits for at most one slice. */
const sliceEntriesMax = 2048;
const sliceBytesMax = 2 ** 20;

/** `flush` syncs all batches at once. */
const unsynced = { ...batchOptions, sync: false };

export function copyIn(location: string): string {
  return join(location, copyName);
}

export class LevelCopy {
  readonly #directory: StoreDirectory;
  readonly #database: Database;
  /** The last key that was copied. */
  #after = '';
  #failure: { readonly error: unknown } | undefined;

  static async begin(
    store: StoreDirectory,
    { memoryLimitBytes }: DatabaseOptions,
  ): Promise<LevelCopy> {
    await removeCopy(store.location);
    const directory = await StoreDirectory.open(copyIn(store.name));
    try {
      return new LevelCopy(directory, await openRepaired(directory, { memoryLimitBytes }));
    } catch (error) {
      await directory.close();
      throw error;
    }
  }

  private constructor(directory: StoreDirectory, database: Database) {
    this.#directory = directory;
    this.#database = database;
  }

  /** Copies a slice, and returns whether more may follow. Nothing may be written to `source` meanwhile. */
  async advance(source: Database, slices: SliceReader): Promise<boolean> {
    this.check();
    const slice = await slices.read(source, {
      after: this.#after,
      valueEncoding: 'buffer',
      entriesMax: sliceEntriesMax,
      bytesMax: sliceBytesMax,
    });
    const puts = slice.map(([key, value]): Operation => ({ type: 'put', key, value }));
    await this.#database.batch<string, StoredValue>(puts, unsynced);
    this.#after = slice.at(-1)?.[0] ?? this.#after;
    return slice.length > 0;
  }

  /** Repeats a batch of the source. A failure ends the copy, and does not affect the store. */
  async mirror(operations: Operation[]): Promise<void> {
    if (this.#failure !== undefined) return;
    await this.#database
      .batch<string, StoredValue>(operations, unsynced)
      .catch((error: unknown) => this.abandon(error));
  }

  abandon(error: unknown): void {
    this.#failure ??= { error };
  }

  /** Throws if the copy may differ from its source. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Moves the write-ahead log into a synced table. The range is empty. */
  flush(): Promise<void> {
    return this.#database.compactRange('~', '~');
  }

  /** It can be repeated. */
  async close(): Promise<void> {
    await this.#database.close();
    await this.#directory.close();
  }
}

/** Both databases must be closed. */
export async function commitCopy(location: string): Promise<void> {
  await syncDirectory(copyIn(location));
  await writeFile(join(copyIn(location), markerName), '');
  await syncDirectory(copyIn(location));
  await syncDirectory(location);
}

/** Leaves the copy intact, so it can be read meanwhile, and the call can be repeated after a crash. */
export async function installCopy(location: string): Promise<void> {
  for (const name of await readdir(location))
    if (databaseFile.test(name)) await rm(join(location, name));
  for (const name of await readdir(copyIn(location))) {
    if (!databaseFile.test(name)) continue;
    const [from, to] = [join(copyIn(location), name), join(location, name)];
    await link(from, to).catch(() => copySynced(from, to));
  }
  await syncDirectory(location);
}

/** For a file system without hard links. */
async function copySynced(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await writeFile(to, '', { flag: 'a', flush: true });
}

/** The marker goes first, so that no part of a copy counts as a whole one. */
export async function removeCopy(location: string): Promise<void> {
  await rm(join(copyIn(location), markerName), { force: true });
  await syncDirectory(copyIn(location)).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw error;
  });
  await rm(copyIn(location), { recursive: true, force: true });
  await syncDirectory(location);
}

/** Completes or discards an interrupted replacement. The database must be closed. */
export async function settleCopy(location: string): Promise<void> {
  const names = await readdir(copyIn(location)).catch((error: NodeJS.ErrnoException) => {
    // LevelDB reports a store that cannot be read.
    if (error.code === 'ENOENT' || error.code === 'EACCES') return undefined;
    throw error;
  });
  if (names === undefined) return;
  if (names.includes(markerName)) await installCopy(location);
  await removeCopy(location);
}
