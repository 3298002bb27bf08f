/** Finds damage in the files of a SQLite store: by page checksums where it has them, and by SQLite's structural check. */
import { existsSync, statSync } from 'node:fs';
import { StoreFailure } from '../failures.js';
import type { Head, SqliteConstructor, SqliteDatabase } from './sqlite-database.js';
import { headQuery, isCorruption, openReadOnly, openTimeoutMs } from './sqlite-database.js';
import type { PageChecksums } from './sqlite-pages.js';

const findingsMax = 100;

/**
 * Precedes the JSON of the metadata. Versions up to 0.3.0 ignore the checksums, but their first commit rewrites the
 * metadata without this prefix, which tells their changes from damage.
 */
export const metadataPrefix = '   ';

/** Findings that the application's own SQL can cause. Every replica has them, and a rebuild would not remove them. */
const applicationFindings = /^CHECK constraint failed|inverted index|^fts5:|^In RTree/;

/**
 * Describes the damage of a database that is not open yet, without changing its content. A rebuild replaces the file,
 * so one that may not be this machine's is never reported; opening it fails instead.
 */
export function damageAtOpen(
  Database: SqliteConstructor,
  path: string,
  owner: string,
  pages: PageChecksums,
): string | undefined {
  if (!existsSync(path)) return undefined;
  const hasFrames = (statSync(`${path}-wal`, { throwIfNoEntry: false })?.size ?? 0) > 0;
  const inspect = <Result>(read: (database: SqliteDatabase) => Result): Result => {
    // On closing, a writable connection would checkpoint the frames. Only it removes an empty WAL.
    const database = hasFrames ? openReadOnly(Database, path) : new Database(path);
    try {
      database.exec(`PRAGMA busy_timeout = ${openTimeoutMs}`);
      return read(database);
    } finally {
      database.close();
    }
  };
  let head: Head | undefined;
  let unreadable: unknown;
  try {
    head = inspect((database) => database.prepare(headQuery).get() as Head | undefined);
  } catch (error) {
    unreadable = error;
  }
  if (pages.canVerify) {
    const damage = pages.verify();
    const wasRewritten = head?.owner === owner && head.metadata?.startsWith?.('{') === true;
    if (damage === undefined || !wasRewritten) return damage;
    pages.discard();
  }
  if (isCorruption(unreadable)) {
    if (pages.isOwned || hasFrames) return String(unreadable);
    throw new StoreFailure(unreadable);
  }
  return head?.owner === owner ? inspect(structuralDamageOf) : undefined;
}

/** Checks the B-trees, and compares each index with its table. Other values are not covered. */
export function structuralDamageOf(database: SqliteDatabase): string | undefined {
  for (const check of ['integrity_check', 'quick_check']) {
    try {
      return database
        .prepare(`PRAGMA main.${check}(${findingsMax})`)
        .all()
        .map((row) => String(Object.values(row as object)[0]))
        .find((finding) => finding !== 'ok' && !applicationFindings.test(finding))
        ?.split('\n', 2)
        .join(' ');
    } catch (error) {
      if (isCorruption(error)) return String(error);
      // The schema may use functions or collations that the application has not registered on this connection.
      if (!/unknown function|no such (function|collation|module)/.test(String(error))) throw error;
    }
  }
  return undefined;
}

/** Closes a connection and leaves the files as they are: only the last one checkpoints, unless it is read-only. */
export function closeUnchanged(
  Database: SqliteConstructor,
  path: string,
  database: SqliteDatabase,
): void {
  let reader: SqliteDatabase | undefined;
  try {
    reader = openReadOnly(Database, path);
    reader.exec('PRAGMA schema_version');
  } catch {
    // The file is missing, or too damaged to read.
  }
  database.close();
  reader?.close();
}
