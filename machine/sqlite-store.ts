/**
 * State in SQLite: `apply` changes tables. Each command is a transaction, which also records the offset. Node.js has
 * SQLite from 22.13 on; before that, the package better-sqlite3 has the same calls.
 */
import { closeSync, openSync, readSync, renameSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { LogLogError } from '../proto/errors.js';
import { CommitRejected, StoreFailure } from './failures.js';
import type { SqliteConstructor, SqliteDatabase, SqliteStatement } from './sqlite-database.js';
import { findLibrary, interceptCalls, localFailureOf } from './sqlite-database.js';
import { digestOfRows } from './sqlite-digest.js';
import type { StateMetadata, StateStore } from './state-store.js';
import { initialMetadata } from './state-store.js';

export type { SqliteDatabase };

const pieceBytes = 2 ** 20;

/** The state is written in order, and a power failure costs the last commands, which the log has. */
const settings = 'PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL';

/** Opening waits this long for a lock. Commands do not block the event loop: the machine retries them. */
const openTimeoutMs = 5000;

/** The metadata has a table of its own, because version 0.1.0 cannot write a head with more columns. */
const schema = `
  CREATE TABLE IF NOT EXISTS loglog_machine (id INTEGER PRIMARY KEY, owner TEXT, applied INTEGER);
  CREATE TABLE IF NOT EXISTS loglog_metadata (id INTEGER PRIMARY KEY, metadata TEXT)`;

const headQuery =
  'SELECT owner, applied, metadata FROM loglog_machine LEFT JOIN loglog_metadata USING (id)';

interface Head {
  readonly owner: string;
  readonly applied: number;
  readonly metadata: string | null;
}

/**
 * Keeps the state of a machine in a SQLite database: the option `store` of `Machine.open`.
 *
 * ```js
 * import { Machine, Node, sqliteStore } from '@loglog/loglog';
 *
 * const node = await Node.start({ id: 'n1', clusterName: 'example', directory: './data' });
 * const people = await Machine.open(node, {
 *   name: 'people',
 *   store: sqliteStore('./people.db'),
 *   apply({ command, store }) {
 *     store.exec('CREATE TABLE IF NOT EXISTS people (name TEXT PRIMARY KEY)');
 *     store.prepare('INSERT OR IGNORE INTO people VALUES (?)').run(String(command));
 *   },
 * });
 * await people.submit('Ada');
 * console.log(people.store.prepare('SELECT name FROM people').all());
 * await people.close();
 * await node.stop();
 * ```
 */
export function sqliteStore(path: string): (owner: string) => Promise<SqliteStore> {
  return (owner) => SqliteStore.open(path, owner);
}

export class SqliteStore implements StateStore<SqliteDatabase> {
  applied: number;
  metadata: StateMetadata;
  /** Absent for an in-memory database, which has no second connection. */
  readonly digest?: () => Generator<void, string>;
  readonly #Database: SqliteConstructor;
  readonly #path: string;
  readonly #owner: string;
  #database: SqliteDatabase;
  /** Sets the offset. */
  #record: SqliteStatement;
  /** What the database has committed. Entries that are not commands advance the offset only in memory. */
  #saved: { readonly applied: number; readonly metadata: StateMetadata } | undefined;
  /** From `transact` until `advance` commits the command together with its offset. */
  #isInTransaction = false;
  /** The first local failure in this transaction, which `apply` may have caught. */
  #failure: StoreFailure | undefined;

  /** Throws CONFIG_INVALID without a library, and WRONG_CLUSTER for the state of another machine. */
  static async open(path: string, owner: string): Promise<SqliteStore> {
    const Database = await findLibrary();
    try {
      return new SqliteStore(Database, path, owner);
    } catch (error) {
      throw localFailureOf(error) ?? error;
    }
  }

  private constructor(Database: SqliteConstructor, path: string, owner: string) {
    this.#Database = Database;
    this.#path = path;
    this.#owner = owner;
    if (path !== ':memory:') this.digest = () => this.#digest();
    this.#database = this.#openDatabase();
    const head = this.#database.prepare(headQuery).get() as Head | undefined;
    if (head !== undefined && head.owner !== owner) {
      this.#database.close();
      const message = `${path} belongs to ${head.owner}, and this is ${owner}; check the path`;
      throw new LogLogError('WRONG_CLUSTER', message);
    }
    this.applied = head?.applied ?? 0;
    this.metadata = head?.metadata ? (JSON.parse(head.metadata) as StateMetadata) : initialMetadata;
    this.#record = this.#prepareRecord();
  }

  get state(): SqliteDatabase {
    return this.#database;
  }

  transact<Result>(change: () => Result): Result {
    this.#begin();
    try {
      const result = change();
      if (this.#failure !== undefined) throw this.#failure;
      return result;
    } catch (error) {
      throw this.#rollBack(error) ?? error;
    }
  }

  advance(offset: number, metadata = this.metadata): undefined {
    if (this.#isInTransaction) this.#commit(offset, metadata);
    this.applied = offset;
    this.metadata = metadata;
    return undefined;
  }

  copy(): Generator<Buffer, void> {
    const copy = `${this.#path}.copy`;
    rmSync(copy, { force: true });
    this.#database.prepare('VACUUM INTO ?').run(copy);
    return piecesOf(copy);
  }

  /** A read transaction on a second connection keeps its view while commands are applied. */
  *#digest(): Generator<void, string> {
    const reader = new this.#Database(this.#path);
    try {
      reader.exec('BEGIN');
      reader.prepare(headQuery).get();
      return yield* digestOfRows(reader);
    } finally {
      reader.close();
    }
  }

  /** The new database takes the place of the old one at once, with the offset that it reflects. */
  async restore(
    pieces: AsyncIterable<Buffer>,
    applied: number,
    metadata = initialMetadata,
  ): Promise<void> {
    const restored = `${this.#path}.restored`;
    await writeFile(restored, pieces, { flush: true });
    this.#database.close();
    for (const suffix of ['', '-wal', '-shm']) rmSync(this.#path + suffix, { force: true });
    renameSync(restored, this.#path);
    this.#database = this.#openDatabase();
    this.#record = this.#prepareRecord();
    this.#saved = undefined;
    this.applied = applied;
    this.metadata = metadata;
    await this.flush();
  }

  async flush(): Promise<void> {
    if (this.#saved?.applied === this.applied && this.#saved.metadata === this.metadata) return;
    try {
      this.#begin();
      this.#commit(this.applied, this.metadata);
    } catch (error) {
      // Every command is committed already. With an older offset, a restart only reads more of the log.
      if (!(error instanceof StoreFailure && error.isTransient)) throw error;
    }
  }

  async close(): Promise<void> {
    try {
      await this.flush();
    } finally {
      this.#database.close();
    }
  }

  #begin(): void {
    try {
      this.#database.exec('BEGIN IMMEDIATE');
    } catch (error) {
      // Otherwise the application has a transaction open on this connection, which acts like a lock.
      throw (
        localFailureOf(error) ??
        new StoreFailure(error, String(error).includes('within a transaction'))
      );
    }
    this.#isInTransaction = true;
  }

  #commit(applied: number, metadata: StateMetadata): void {
    try {
      this.#record.run(this.#owner, applied);
      if (metadata !== this.#saved?.metadata) {
        this.#database
          .prepare('INSERT OR REPLACE INTO loglog_metadata VALUES (1, ?)')
          .run(JSON.stringify(metadata));
      }
      this.#database.exec('COMMIT');
    } catch (cause) {
      throw this.#rollBack(cause) ?? new CommitRejected(String(cause), { cause });
    }
    this.#isInTransaction = false;
    this.#saved = { applied, metadata };
  }

  /** Ends a transaction that `cause` has failed. Returns the local failure, if there was one. */
  #rollBack(cause: unknown): StoreFailure | undefined {
    const failure = this.#failure ?? localFailureOf(cause);
    this.#failure = undefined;
    this.#isInTransaction = false;
    try {
      this.#database.exec('ROLLBACK');
    } catch (error) {
      // After some errors SQLite has rolled back already.
      if (String(error).includes('no transaction is active')) return failure;
      return new StoreFailure(`${String(cause)}, and ROLLBACK failed: ${String(error)}`);
    }
    return failure;
  }

  #intercept(call: () => unknown): unknown {
    if (!this.#isInTransaction) return call();
    // SQLite may have rolled back, and would commit each further statement on its own.
    if (this.#failure !== undefined) throw this.#failure;
    try {
      return call();
    } catch (error) {
      this.#failure ??= localFailureOf(error);
      throw error;
    }
  }

  #openDatabase(): SqliteDatabase {
    const database = new this.#Database(this.#path);
    database.exec(`PRAGMA busy_timeout = ${openTimeoutMs}`);
    database.exec(settings);
    database.exec(schema);
    database.exec('PRAGMA busy_timeout = 0');
    interceptCalls(database, (call) => this.#intercept(call));
    return database;
  }

  #prepareRecord(): SqliteStatement {
    return this.#database.prepare('INSERT OR REPLACE INTO loglog_machine VALUES (1, ?, ?)');
  }
}

/** Of a file, which is removed then. */
function* piecesOf(path: string): Generator<Buffer, void> {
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
    rmSync(path);
  }
}
