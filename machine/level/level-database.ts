/** Opening a LevelDB, and telling its damage from other failures. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClassicLevel } from 'classic-level';
import { assignOwner } from '../../common/file-owner.js';
import { budgetBytes } from '../../common/memory-limit.js';
import { permissionAdvice } from '../../common/permission-advice.js';
import { LogLogError } from '../../proto/errors.js';
import { isDenied, StoreDamaged } from '../failures.js';
import { loadLevel } from './level-addon.js';
import type { StoreDirectory } from './store-directory.js';
import { inUseRemedy } from './store-directory.js';

export type Database = ClassicLevel<string, Buffer>;

/** LevelDB maps each open table into memory. These are its minimums. */
const tableBytes = 2 ** 20;
const openTablesMin = 64;

/** LevelDB sets these aside for files that are not tables. */
const otherFiles = 10;

/** LevelDB's defaults. It holds two write buffers while it turns one into a table. */
const blockCacheBytes = 8 * 2 ** 20;
const writeBufferBytes = 4 * 2 ** 20;

export interface DatabaseOptions {
  /** A read from a table that is not open takes several times as long. */
  readonly openTablesMax?: number | undefined;
  readonly memoryLimitBytes?: number | undefined;
}

/** Throws StoreDamaged, DIRECTORY_IN_USE, DISK_FAILED and CONFIG_INVALID. */
export async function openDatabase(
  directory: StoreDirectory,
  { openTablesMax = openTablesMin, memoryLimitBytes }: DatabaseOptions = {},
): Promise<Database> {
  const { name, location } = directory;
  const Level = await loadLevel();
  await createLockFile(location);
  const database: Database = new Level(location, {
    keyEncoding: 'utf8',
    valueEncoding: 'buffer',
    maxOpenFiles: openTablesMax + otherFiles,
    maxFileSize: tableBytes,
    cacheSize: budgetBytes(blockCacheBytes, memoryLimitBytes),
    writeBufferSize: Math.max(
      writeBufferBytes / 2,
      budgetBytes(writeBufferBytes, memoryLimitBytes),
    ),
  });
  try {
    await database.open();
  } catch (error) {
    const { cause } = error as Error;
    directory.renameIn(cause);
    if (isDamage(cause)) throw new StoreDamaged(cause);
    const code = isLocked(cause) ? 'DIRECTORY_IN_USE' : 'DISK_FAILED';
    const message = `state in ${name} cannot be opened: ${String(cause)}; ${remedyFor(cause)}`;
    throw new LogLogError(code, message, { cause });
  }
  return database;
}

/** LevelDB would create it without the permission for the group to write, so that no other user could take over. */
async function createLockFile(location: string): Promise<void> {
  // An existing file is not opened, because closing any descriptor of it releases the lock of this process.
  const path = join(location, 'LOCK');
  await writeFile(path, '', { flag: 'wx' }).then(
    () => assignOwner(path),
    () => undefined,
  );
}

/** Deletes LevelDB's own files, and no others. The database must be closed. */
export async function destroyDatabase(directory: string): Promise<void> {
  await (await loadLevel()).destroy(directory);
}

/** The error as StoreDamaged, if it means that the files do not hold what was written. */
export function explainedByDamage(error: unknown): unknown {
  return !(error instanceof StoreDamaged) && isDamage(error) ? new StoreDamaged(error) : error;
}

/** A damaged file name or block address surfaces as an I/O error. A missing directory is no damage. */
function isDamage(error: unknown): boolean {
  if (String(error).includes('LOCK: ')) return false;
  return /Corruption: |Invalid argument: |\.ldb: Invalid argument|IO error: .*(No such file|Not a directory)/s.test(
    String(error),
  );
}

function remedyFor(cause: unknown): string {
  if (isLocked(cause)) return inUseRemedy;
  if (isDenied(cause)) return permissionAdvice(cause);
  return 'check its disk space and permissions, or move the directory to another volume to rebuild it from the log';
}

function isLocked(cause: unknown): boolean {
  return cause instanceof Error && 'code' in cause && cause.code === 'LEVEL_LOCKED';
}
