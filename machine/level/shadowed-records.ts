/**
 * Repairs what the LevelDB snapshots of releases before 0.12.0 have left (https://github.com/google/leveldb/issues/320).
 *
 * While a snapshot is open, a compaction keeps several entries of one key, and can split them between two tables. LevelDB
 * 1.20, which classic-level contains, may later move only the table with the newer entries to the next level. A point read
 * then stops at the older entry, and a deletion can be dropped as obsolete. Writing the newest entry again removes both risks.
 *
 * The search reads most tables, so it runs only if another release may have opened the database. Every opening replaces
 * the file CURRENT, and a marker file identifies the last one that this release has created.
 */
import { readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { assignOwner } from '../../common/file-owner.js';
import { LogLogError } from '../../proto/errors.js';
import { StoreDamaged, StoreFailure } from '../failures.js';
import type { Operation } from './level-batch.js';
import { batchOptions, operation } from './level-batch.js';
import type { Database, DatabaseOptions } from './level-database.js';
import { openDatabase } from './level-database.js';
import { LevelReader } from './level-reader.js';
import { markerPrefix } from './level-records.js';
import type { StoreDirectory } from './store-directory.js';
import { inUseRemedy } from './store-directory.js';

const markerName = 'opened';

interface Repair {
  readonly operations: Operation[];
  /** The key of the last batch's marker, which any later batch deletes. */
  readonly batchKey: string | undefined;
}

/** Opens a database in which point reads return the newest entry. Throws as `openDatabase` does. */
export async function openRepaired(
  directory: StoreDirectory,
  options?: DatabaseOptions,
): Promise<Database> {
  // The search comes first, because LevelDB starts to compact when it opens.
  const [search] = await Promise.allSettled([findRepair(directory.location)]);
  const database = await openDatabase(directory, options);
  try {
    // LevelDB's own error takes precedence: another process may have been changing the files.
    if (search.status === 'rejected') throw searchFailure(search.reason, directory);
    if (search.value !== undefined) await apply(search.value, database, directory);
  } catch (error) {
    await database.close();
    throw error;
  }
  // Without the marker, the next opening only repeats the search.
  await writeMarker(directory.location).catch(() => undefined);
  return database;
}

async function findRepair(location: string): Promise<Repair | undefined> {
  if (await hasMarker(location).catch(() => false)) return undefined;
  const reader = await LevelReader.open(location);
  const keys = await reader.misplacedKeys();
  if (keys.length === 0) return undefined;
  const [first] = reader.entries(markerPrefix);
  return { operations: keys.map((key) => operation(key, reader.get(key))), batchKey: first?.[0] };
}

async function apply(
  { operations, batchKey = markerPrefix }: Repair,
  database: Database,
  directory: StoreDirectory,
): Promise<void> {
  const [found] = await database.keys({ gte: batchKey, limit: 1 }).all();
  if (found !== batchKey) throw changedMeanwhile(directory);
  await database.batch(operations, batchOptions);
}

/** Explains a failed search of files that LevelDB has then accepted. */
function searchFailure(error: unknown, directory: StoreDirectory): Error {
  const { code, syscall } = error as NodeJS.ErrnoException;
  if (code === 'ENOENT') return changedMeanwhile(directory);
  if (syscall !== undefined) return new StoreFailure(error);
  return error instanceof StoreDamaged ? error : new StoreDamaged(error);
}

function changedMeanwhile({ name }: StoreDirectory): LogLogError {
  const message = `state in ${name} has changed while it was being opened; ${inUseRemedy}`;
  return new LogLogError('DIRECTORY_IN_USE', message);
}

async function hasMarker(location: string): Promise<boolean> {
  return (await readFile(join(location, markerName), 'utf8')) === (await lastOpening(location));
}

async function writeMarker(location: string): Promise<void> {
  const path = join(location, markerName);
  // The old file may belong to another user.
  await rm(path, { force: true });
  await writeFile(path, await lastOpening(location), { flag: 'wx' });
  assignOwner(path);
}

/** The name of the manifest is not enough, because the numbers start again in a store that was cleared. */
async function lastOpening(location: string): Promise<string> {
  const path = join(location, 'CURRENT');
  return `${(await stat(path)).mtimeMs} ${await readFile(path, 'utf8')}`;
}
