/**
 * An unfinished `iterate()` keeps its statement running. better-sqlite3 then refuses every write on the connection, and SQLite
 * refuses VACUUM. So before the store needs the connection, it reads the remaining rows into memory, from where the
 * application gets them. The result of a query is therefore also the state of one moment.
 */
import { LogLogError } from '../../proto/errors.js';
import type { SqliteDatabase } from './sqlite-database.js';

/** For each iterator. A query can return any number of rows, even from an empty database. */
export const bufferedRowsMax = 1_000_000;

/** Has `Symbol.iterator`, and the helpers such as `toArray` where Node.js has them. */
const iteratorPrototype = Object.getPrototypeOf(Object.getPrototypeOf([].values())) as object;

type Rows = Iterator<unknown, unknown>;

interface OpenIterator {
  /** Whether `apply` has created it. */
  readonly isOfCommand: boolean;
  detach(): void;
}

export class OpenIterators {
  readonly #open = new Set<OpenIterator>();
  readonly #isInCommand: () => boolean;

  constructor(isInCommand: () => boolean) {
    this.#isInCommand = isInCommand;
  }

  /** Tracks the iterators of a new connection. */
  watch(database: SqliteDatabase): void {
    for (const name of ['prepare', 'createTagStore'])
      mapResult(database, name, (source) => {
        mapResult(source, 'iterate', (rows) => this.#track(rows as Rows));
        return source;
      });
  }

  /** What a command has left running is a part of its outcome, so it stays. */
  detachQueries(): void {
    for (const iterator of this.#open) if (!iterator.isOfCommand) iterator.detach();
  }

  detachAll(): void {
    for (const iterator of this.#open) iterator.detach();
  }

  #track(statement: Rows): Rows {
    const isOfCommand = this.#isInCommand();
    let rows = statement;
    const open = {
      isOfCommand,
      detach: (): void => {
        this.#open.delete(open);
        // The statement of a command may write, and must not run outside its transaction.
        rows = isOfCommand ? closed(statement) : buffered(statement);
      },
    };
    this.#open.add(open);
    return Object.assign(Object.create(iteratorPrototype) as object, {
      next: () => {
        const result = rows.next();
        if (result.done === true) this.#open.delete(open);
        return result;
      },
      return: (value?: unknown) => {
        this.#open.delete(open);
        return rows.return?.(value) ?? { done: true, value };
      },
    });
  }
}

/** Does nothing if the library lacks the method. */
function mapResult(target: object, name: string, map: (result: object) => object): void {
  const original = Reflect.get(target, name) as ((...values: unknown[]) => object) | undefined;
  if (original !== undefined)
    Reflect.set(target, name, (...values: unknown[]) => map(original.apply(target, values)));
}

/** A failure is thrown to the reader, after the rows that precede it. */
function buffered(statement: Rows): Rows {
  const rows: unknown[] = [];
  const failures: unknown[] = [];
  try {
    for (let next = statement.next(); next.done !== true; next = statement.next()) {
      if (rows.length === bufferedRowsMax) throw tooManyRows();
      rows.push(next.value);
    }
  } catch (error) {
    failures.push(error);
    closed(statement);
  }
  return (function* () {
    yield* rows;
    if (failures.length > 0) throw failures[0];
  })();
}

function closed(statement: Rows): Rows {
  try {
    statement.return?.();
  } catch {
    // The statement has already been finalized.
  }
  return [].values();
}

function tooManyRows(): LogLogError {
  const message =
    `the state changed while iterate() had more than ${bufferedRowsMax} rows left; ` +
    'read the result in pages with LIMIT, or do not await inside the loop';
  return new LogLogError('RESOURCE_EXHAUSTED', message, { retry: 'no', limit: bufferedRowsMax });
}
