/**
 * The transactions in which the commands of a SQLite store run. `apply` shares the connection, so it can catch a failure
 * of the disk, or end the transaction. Its statements are therefore intercepted, and the command fails in both cases.
 * sqlite-groups.ts says which commands may share a transaction.
 */
import type { StoreDamaged } from '../failures.js';
import { StoreFailure } from '../failures.js';
import type { CommandGroups } from '../store/state-store.js';
import type { SqliteConstructor, SqliteDatabase } from './sqlite-database.js';
import { interceptCalls, localFailureOf } from './sqlite-database.js';
import { needsOwnTransaction, prepareSavepoint, schemaAllowsGroups } from './sqlite-groups.js';
import { OpenIterators } from './sqlite-iterators.js';

interface TransactionParts {
  readonly Database: SqliteConstructor;
  /** The current connection, which a restore replaces. */
  readonly database: () => SqliteDatabase;
  /** While the store is damaged, every statement fails with this error. */
  readonly damage: () => StoreDamaged | undefined;
  /** Reports corruption as damage of the store, and returns the error to throw. */
  readonly classified: (error: unknown) => unknown;
  /** Writes the applied offset in the open transaction. */
  readonly recordOffset: (offset: number) => unknown;
}

export class SqliteTransactions implements CommandGroups {
  readonly iterators: OpenIterators = new OpenIterators(() => this.#isInTransaction);
  readonly #parts: TransactionParts;
  /** True from `begin` until `commit` or `rollBack`. */
  #isInTransaction = false;
  /** While `apply` runs in a group: the number of earlier commands in that group. */
  #placeInGroup: number | undefined;
  /** False once any command has needed its own transaction, so that no later command is interrupted and run again. */
  #mayGroup = true;
  /** The first local failure in this transaction, which `apply` may have caught. */
  #failure: StoreFailure | undefined;
  /** Fails the remaining statements of a command that SQLite has rolled back, or that must leave its group. */
  #aborted: Error | undefined;
  /** Set if this command has run a statement that may be COMMIT or ROLLBACK. */
  #mayHaveEnded = false;
  /** Set if the last statement of this command may have been ROLLBACK. */
  #mayBeRolledBack = false;

  constructor(parts: TransactionParts) {
    this.#parts = parts;
  }

  get isOpen(): boolean {
    return this.#isInTransaction;
  }

  /** Intercepts the statements of a new connection. */
  watch(database: SqliteDatabase): void {
    interceptCalls(database, (call, sql) => this.#intercept(call, sql));
    const noteTagStore = (create: () => unknown): unknown => {
      // The statements of a tag store are not intercepted.
      this.#endGrouping();
      return this.#intercept(create, '');
    };
    if ('createTagStore' in database)
      interceptCalls(database, noteTagStore, { createTagStore: {} });
    this.iterators.watch(database);
  }

  /** Begins a transaction and runs `change` in it. The transaction stays open unless `change` fails. */
  run<Result>(change: () => Result): Result {
    this.begin();
    try {
      const result = change();
      this.#checkIntact();
      if (this.#failure !== undefined) throw this.#failure;
      return result;
    } catch (error) {
      throw this.rollBack(error) ?? error;
    }
  }

  isAllowed(): boolean {
    try {
      return this.#mayGroup && schemaAllowsGroups(this.#database);
    } catch {
      // The next command reports the failure.
      return false;
    }
  }

  apply<Command extends { readonly end: number }, Result>(
    commands: Iterable<Command>,
    apply: (command: Command) => Result,
  ): Result[] {
    const savepoint = prepareSavepoint(this.#database);
    const results: Result[] = [];
    for (const command of commands) {
      savepoint.begin();
      try {
        results.push(this.#applyInGroup(results.length, () => apply(command)));
      } catch (error) {
        if (results.length === 0) throw error;
        // Only this command is undone: repeating the earlier ones would repeat their effects on the application's memory.
        this.#aborted = undefined;
        savepoint.rollBack();
        this.#mayGroup = false;
        break;
      }
      if (!this.#mayGroup || !savepoint.release()) break;
      // As after a commit, the next command sees this write in `last_insert_rowid()` and `changes()`.
      this.#parts.recordOffset(command.end);
    }
    return results;
  }

  #applyInGroup<Result>(place: number, apply: () => Result): Result {
    this.#placeInGroup = place;
    try {
      const result = apply();
      if (this.#aborted !== undefined) throw this.#aborted;
      return result;
    } finally {
      this.#placeInGroup = undefined;
    }
  }

  begin(): void {
    this.iterators.detachQueries();
    this.#mayHaveEnded = false;
    this.#mayBeRolledBack = false;
    try {
      this.#database.exec('BEGIN IMMEDIATE');
    } catch (error) {
      this.#checkIntact();
      // Otherwise the application has a transaction open on this connection, which acts like a lock.
      throw (
        localFailureOf(error) ??
        new StoreFailure(error, String(error).includes('within a transaction'))
      );
    }
    this.#isInTransaction = true;
  }

  /** Returns true if the command has ended its transaction itself. A new one is then open, which the caller rolls back. */
  reopenIfEnded(): boolean {
    return this.#mayHaveEnded && this.#beginIfEnded();
  }

  /** If this throws, the caller must call `rollBack`. */
  commit(): void {
    this.#database.exec('COMMIT');
    this.#isInTransaction = false;
  }

  /** Ends a transaction that `cause` has failed. Returns the local failure, if there was one. */
  rollBack(cause: unknown): StoreFailure | StoreDamaged | undefined {
    // Some calls of better-sqlite3 are not intercepted.
    this.#parts.classified(cause);
    const failure = this.#parts.damage() ?? this.#failure ?? localFailureOf(cause);
    this.#failure = undefined;
    this.#aborted = undefined;
    this.#isInTransaction = false;
    try {
      this.#execDirectly('ROLLBACK');
    } catch (error) {
      // After some errors SQLite has rolled back already.
      if (String(error).includes('no transaction is active')) return failure;
      return new StoreFailure(`${String(cause)}, and ROLLBACK failed: ${String(error)}`);
    }
    return failure;
  }

  get #database(): SqliteDatabase {
    return this.#parts.database();
  }

  #checkIntact(): void {
    const damage = this.#parts.damage();
    if (damage !== undefined) throw damage;
  }

  /** Bypasses the interceptor, which refuses every call to a damaged database. */
  #execDirectly(sql: string): void {
    (this.#parts.Database.prototype as SqliteDatabase).exec.call(this.#database, sql);
  }

  /** Turns grouping off, and aborts the current command unless it is the first of its group, which then runs alone. */
  #endGrouping(): void {
    this.#mayGroup = false;
    if ((this.#placeInGroup ?? 0) > 0)
      this.#aborted ??= new Error('this command is repeated in a transaction of its own');
  }

  #intercept(call: () => unknown, sql: string): unknown {
    this.#checkIntact();
    if (this.#isInTransaction && this.#mayBeRolledBack) {
      this.#mayBeRolledBack = false;
      // After a ROLLBACK, SQLite would commit each further statement, and the offset, on its own.
      if (!/^\s*BEGIN\b/i.test(sql) && this.#beginIfEnded()) this.#aborted ??= endedError();
    }
    if (this.#isInTransaction && needsOwnTransaction(sql)) {
      this.#mayHaveEnded = true;
      this.#mayBeRolledBack = /\bROLLBACK(?:\s+TRANSACTION)?[\s;]*$/i.test(sql);
      if (this.#placeInGroup !== undefined) this.#endGrouping();
    }
    // SQLite may have rolled back, and would commit each further statement on its own.
    const failure = this.#failure ?? this.#aborted;
    if (failure !== undefined) throw failure;
    try {
      return call();
    } catch (error) {
      if (this.#isInTransaction) this.#noteFailedStatement(error);
      throw this.#parts.classified(error);
    }
  }

  #noteFailedStatement(cause: unknown): void {
    this.#failure ??= localFailureOf(cause);
    if (this.#failure !== undefined || !this.#beginIfEnded()) return;
    const message =
      `a failed statement rolled back the whole command (${String(cause)}); ` +
      'to continue after such an error, use ABORT instead of ROLLBACK';
    this.#aborted = new Error(message, { cause });
  }

  /**
   * Begins a transaction if the command's own has ended, and returns whether it had. The new transaction is rolled back
   * later, which also undoes statements that bypass the interceptor.
   */
  #beginIfEnded(): boolean {
    try {
      this.#execDirectly('BEGIN');
      return true;
    } catch {
      return false;
    }
  }
}

export function endedError(): Error {
  return new Error('apply must not run COMMIT or ROLLBACK; to undo a part, use a savepoint');
}
