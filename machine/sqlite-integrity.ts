/**
 * Finds damage in the files of a SQLite store. SQLite has no page checksums, so the store seals the database when it
 * closes: it saves a checksum of the file beside it. A database without a valid seal gets SQLite's structural check.
 *
 * Closing any descriptor of a file drops the process's POSIX locks on it. The file is therefore read directly only
 * while it has no WAL, which means that no connection uses it.
 */
import {
  closeSync,
  existsSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { crc32 } from 'node:zlib';
import { StoreFailure } from './failures.js';
import type { Head, SqliteConstructor, SqliteDatabase } from './sqlite-database.js';
import { headQuery, isCorruption, openReadOnly, openTimeoutMs } from './sqlite-database.js';

const pieceBytes = 2 ** 20;
const findingsMax = 100;

/**
 * Precedes the JSON of the metadata in a sealed database. Versions up to 0.3.0 ignore the seal, but their first commit
 * rewrites the metadata without this prefix, which tells their changes from damage.
 */
export const sealedPrefix = '   ';

/** Findings that the application's own SQL can cause. Every replica has them, and a rebuild would not remove them. */
const applicationFindings = /^CHECK constraint failed|inverted index|^fts5:|^In RTree/;

export const sealPathOf = (path: string): string => `${path}.checksum`;

/** Call it after the store's connection is closed. Without a seal, the next open only takes longer. */
export function seal(path: string, owner: string): void {
  if (existsSync(`${path}-wal`)) return;
  try {
    writeFileSync(sealPathOf(path), `${checksumOf(path)} ${owner}\n`, { flush: true });
  } catch {
    unseal(path);
  }
}

export function unseal(path: string): void {
  rmSync(sealPathOf(path), { force: true });
}

/**
 * Describes the damage of a database that is not open yet, without changing its content. A rebuild replaces the file,
 * so one that may not be this machine's is never reported; opening it fails instead.
 */
export function damageAtOpen(
  Database: SqliteConstructor,
  path: string,
  owner: string,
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
  const sealed = sealedChecksumOf(path, owner);
  if (sealed !== undefined && !existsSync(`${path}-wal`)) {
    if (sealed === checksumOf(path)) return undefined;
    const wasRewritten = head?.owner === owner && head.metadata?.startsWith?.('{') === true;
    if (!wasRewritten) return `it does not match ${sealPathOf(path)}`;
  }
  if (isCorruption(unreadable)) {
    if (sealed !== undefined || hasFrames) return String(unreadable);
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

/** Undefined if the seal is missing, incomplete or another machine's. */
function sealedChecksumOf(path: string, owner: string): string | undefined {
  if (!existsSync(sealPathOf(path))) return undefined;
  const text = readFileSync(sealPathOf(path), 'utf8');
  const [checksum] = text.split(' ', 1);
  return text === `${checksum} ${owner}\n` ? checksum : undefined;
}

function checksumOf(path: string): string {
  let checksum = 0;
  for (const piece of piecesOf(path)) checksum = crc32(piece, checksum);
  return checksum.toString(16).padStart(8, '0');
}

export function* piecesOf(path: string): Generator<Buffer, void> {
  const file = openSync(path, 'r');
  try {
    for (;;) {
      const piece = Buffer.allocUnsafe(pieceBytes);
      const length = readSync(file, piece);
      if (length === 0) return;
      yield piece.subarray(0, length);
    }
  } finally {
    closeSync(file);
  }
}
