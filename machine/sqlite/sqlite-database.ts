/** The common subset of node:sqlite and better-sqlite3, and how both report failures. */
import { LogLogError } from '../../proto/errors.js';
import { StoreFailure } from '../failures.js';

/** The database that `apply` receives as `store`. It has the methods that `node:sqlite` and `better-sqlite3` share. */
export interface SqliteDatabase {
  /** Executes one or more statements without parameters. */
  exec(sql: string): unknown;
  /** Compiles a statement. */
  prepare(sql: string): SqliteStatement;
  /** Closes the database. The machine calls this when it is closed. */
  close(): void;
}

/** A prepared statement of `node:sqlite` or `better-sqlite3`. */
export interface SqliteStatement {
  /** Executes the statement with these parameters. */
  run(...values: unknown[]): unknown;
  /** Returns the first row, or undefined if there is none. */
  get(...values: unknown[]): unknown;
  /** Returns all rows. */
  all(...values: unknown[]): unknown[];
  /** Returns the rows one at a time. If a command arrives meanwhile, the remaining rows are first read into memory. */
  iterate(...values: unknown[]): Iterable<unknown>;
}

export type SqliteConstructor = new (path: string, options?: object) => SqliteDatabase;

/** Opening waits this long for a lock. Commands do not block the event loop: the machine retries them. */
export const openTimeoutMs = 5000;

export const headQuery =
  'SELECT owner, applied, metadata FROM loglog_machine LEFT JOIN loglog_metadata USING (id)';

export interface Head {
  readonly owner: string;
  readonly applied: number;
  readonly metadata: string | null;
}

export async function findLibrary(): Promise<SqliteConstructor> {
  // Neither has to be there, so the compiler must not look for them.
  const [builtIn, installed] = ['node:sqlite', 'better-sqlite3'];
  const library = await import(builtIn)
    .catch(() => import(/* turbopackOptional: true */ installed))
    .catch((cause: unknown) => {
      const message = 'sqliteStore needs Node.js 22.13 or later, or the package better-sqlite3';
      throw new LogLogError('CONFIG_INVALID', message, { cause });
    });
  const { DatabaseSync, default: Database } = library as Record<string, SqliteConstructor>;
  return (DatabaseSync ?? Database) as SqliteConstructor;
}

export function openReadOnly(Database: SqliteConstructor, path: string): SqliteDatabase {
  // better-sqlite3 rejects the spelling of node:sqlite, which ignores the other.
  return new Database(
    path,
    'pragma' in Database.prototype ? { readonly: true } : { readOnly: true },
  );
}

/** Primary result codes that depend on the host and not on the SQL (sqlite.org/rescode.html). */
const localResults = {
  PERM: 3,
  BUSY: 5,
  NOMEM: 7,
  READONLY: 8,
  IOERR: 10,
  CORRUPT: 11,
  FULL: 13,
  CANTOPEN: 14,
  PROTOCOL: 15,
  NOTADB: 26,
} as const;

/**
 * SQLite reports SQLITE_FULL only for ENOSPC in a database or WAL. EDQUOT, and a full disk under the shared-memory file,
 * have these extended codes. The transaction is rolled back, and no sync has failed.
 */
const failedWrites = { SQLITE_IOERR_WRITE: 778, SQLITE_IOERR_SHMSIZE: 4874 } as const;

/** Undefined for an error that every replica gets, such as a constraint violation. */
export function localFailureOf(error: unknown): StoreFailure | undefined {
  // node:sqlite reports the extended code as a number, better-sqlite3 by its name.
  const { errcode = 0, code } = Object(error) as { errcode?: number; code?: unknown };
  if (Object.entries(failedWrites).some(([name, number]) => code === name || errcode === number))
    return new StoreFailure(error, true);
  for (const [name, primary] of Object.entries(localResults)) {
    if (errcode % 256 !== primary && !String(code).startsWith(`SQLITE_${name}`)) continue;
    return new StoreFailure(error, name === 'BUSY' || name === 'FULL');
  }
  return undefined;
}

/** Excludes SQLITE_CORRUPT_VTAB (267), which wrong use of a full-text index causes in an intact file. */
export function isCorruption(error: unknown): boolean {
  const { errcode = 0, code } = Object(error) as { errcode?: number; code?: unknown };
  if (errcode === 267 || code === 'SQLITE_CORRUPT_VTAB') return false;
  const primary = errcode % 256;
  return (
    primary === localResults.CORRUPT ||
    primary === localResults.NOTADB ||
    /^SQLITE_(CORRUPT|NOTADB)/.test(String(code))
  );
}

/** Runs a call into SQLite, and may observe or prevent it. */
export type Interceptor = (call: () => unknown, sql: string) => unknown;

/** The methods that execute SQL, each with those of the object that it returns. */
interface Methods {
  readonly [name: string]: Methods;
}

const executingMethods: Methods = {
  exec: {},
  prepare: { run: {}, get: {}, all: {}, iterate: { next: {} } },
};

/** Patches the instance instead of wrapping it, so that the rest of each library's API keeps working. */
export function interceptCalls(
  target: unknown,
  intercept: Interceptor,
  methods: Methods = executingMethods,
  preparedSql?: string,
): void {
  for (const [name, ofResult] of Object.entries(methods)) {
    const original = Reflect.get(target as object, name) as (...values: unknown[]) => unknown;
    // Fails without throwing for the frozen iterators of better-sqlite3.
    Reflect.set(target as object, name, (...values: unknown[]): unknown => {
      const sql = preparedSql ?? String(values[0]);
      const result = intercept(() => original.apply(target, values), sql);
      interceptCalls(result, intercept, ofResult, sql);
      return result;
    });
  }
}
