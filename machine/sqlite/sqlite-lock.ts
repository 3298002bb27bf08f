/**
 * Keeps a second replica out of a SQLite store, where it would apply every command again. The database itself must stay
 * open to readers, so the lock is an exclusive transaction on an empty database beside it. That needs no addon and no disk
 * block, also excludes connections of this process, and ends with the process.
 */
import { LogLogError } from '../../proto/errors.js';
import type { SqliteConstructor, SqliteDatabase } from './sqlite-database.js';

export type StoreLock = Pick<SqliteDatabase, 'close'>;

/** Throws DIRECTORY_IN_USE. The file is never deleted, because two processes could then lock different files. */
export function lockStore(Database: SqliteConstructor, path: string): StoreLock {
  const lock = new Database(`${path}.lock`);
  try {
    lock.exec('PRAGMA busy_timeout = 0; PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE');
    // A file that is read-only gets a shared lock without an error, so this write must fail. It is never committed.
    lock.exec('PRAGMA user_version = 1');
    return lock;
  } catch (cause) {
    lock.close();
    if (!String(cause).includes('database is locked')) throw cause;
    const message = `${path} is in use by another replica; close that one first, or give each process its own database`;
    throw new LogLogError('DIRECTORY_IN_USE', message, { cause });
  }
}
