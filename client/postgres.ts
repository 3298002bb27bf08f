/** `@loglog/loglog/postgres`: a checkpoint in PostgreSQL. It uses the application's `pg` pool, and imports no driver. */
import { Writable } from 'node:stream';
import { crc32 } from 'node:zlib';
import { untilAborted } from '../common/call-scope.js';
import { shown } from '../common/option-types.js';
import { LogLogError } from '../proto/errors.js';
import type { Checkpoint, CheckpointKey } from './consume/consume-options.js';

interface Result {
  readonly rows: readonly Record<string, unknown>[];
}

/** The part of a `pg` pool's client that a checkpoint uses. */
interface Connection {
  query(text: string, values?: unknown[]): Promise<unknown>;
  release(destroys?: boolean): void;
  on(event: 'error', listener: () => void): unknown;
  off(event: 'error', listener: () => void): unknown;
}

/** The second signature is the one with a callback in `pg`. TypeScript infers the type of the client only if both are listed. */
interface Pool<Client> {
  connect(): Promise<Client>;
  connect(callback: never): unknown;
  query(text: string, values?: unknown[]): Promise<unknown>;
  on(event: 'error', listener: () => void): unknown;
}

const table = 'loglog_checkpoints';
const ofKey = 'WHERE source = $1 AND name = $2';
const undefinedTable = '42P01';

/** The lock keeps replicas that start together from colliding in the catalog. */
const createTable = `
  SELECT pg_advisory_xact_lock(${crc32(table)});
  CREATE TABLE IF NOT EXISTS ${table} (
    source text, name text, position text NOT NULL, PRIMARY KEY (source, name))`;

/** Matches the parts of a query that cannot hold a statement: strings, quoted identifiers and comments. */
const quoted =
  /\bE'(?:[^'\\]|\\.|'')*'|'[^']*'|"[^"]*"|(?<![\w$])(\$(?:[a-z_]\w*)?\$).*?\1|--[^\n]*|\/\*.*?\*\//gis;

/** Matches a statement that begins or ends a transaction. Savepoints are the handler's own. */
const transactionControl =
  /(?:^|;)\s*(BEGIN|(?:START|PREPARE)\s+TRANSACTION|COMMIT|END|ABORT|ROLLBACK(?!\s+(?:\w+\s+)?TO\b))\b/i;

/** Matches every query that `transactionControl` can match, without the cost of removing its quoted parts. */
const controlWord = /\b(?:BEGIN|TRANSACTION|COMMIT|END|ABORT|ROLLBACK)\b/i;

/** So many queries share one write to the socket. The server runs them while the handler produces the next ones. */
const queriesPerWrite = 64;

const guardedPools = new WeakSet<object>();

/** A query reports the loss of its connection too. An error event without a listener would end the process. */
const ignore = (): void => {};

/**
 * Returns a checkpoint for `consume` that keeps positions in the table `loglog_checkpoints`, which it creates if necessary. The
 * handler's `transaction` is a client of the pool.
 *
 * ```js
 * import pg from 'pg';
 * import { postgresCheckpoint } from '@loglog/loglog/postgres';
 *
 * const checkpoint = postgresCheckpoint(new pg.Pool());
 * ```
 */
export function postgresCheckpoint<Client extends Connection>(
  pool: Pool<Client>,
): Checkpoint<Client> {
  // A single client also has `connect`, but no count of connections.
  if (!('totalCount' in Object(pool))) {
    const message = `postgresCheckpoint takes a pg.Pool, got ${typeof pool === 'object' && pool !== null ? 'another object' : shown(typeof pool)}`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }
  if (!guardedPools.has(pool)) pool.on('error', ignore);
  guardedPools.add(pool);
  return {
    read: (key) => read(pool, key),
    async transact(key, expected, work, signal) {
      const client = await pool.connect();
      let isReusable = false;
      client.on('error', ignore);
      try {
        const isCommitted = await transact(client, key, expected, () => lend(client, work, signal));
        isReusable = true;
        return isCommitted;
      } finally {
        if (isReusable) client.off('error', ignore);
        // Closing the connection rolls back, and keeps a handler that is still running out of later transactions.
        client.release(!isReusable);
      }
    },
  };
}

/**
 * Gives `work` a view of the client that cannot leave the transaction. After a handler's own ROLLBACK, the position would pass
 * entries whose changes are lost. After its COMMIT or `release`, they would be applied again.
 *
 * A handler need not await its queries. This function waits for them, and throws the error that has aborted the transaction.
 */
async function lend<Client extends Connection>(
  client: Client,
  work: (transaction: Client) => Promise<string>,
  signal: AbortSignal | undefined,
): Promise<string> {
  const beforeQuery = writeCombiner(client);
  let isOver = false;
  /** Fails the attempt even if the handler catches it, because a query was lost without aborting the transaction. */
  let refusal: unknown;
  /** The server's first error since the last success. Only a rollback to a savepoint can succeed after it. */
  let failure: unknown;
  let settled = Promise.resolve();
  const onSuccess = (): void => void (failure = undefined);
  const onError = (error: unknown): void => {
    if ('severity' in Object(error)) failure ??= error;
    else refusal ??= error;
  };
  const query: Connection['query'] = (...call) => {
    const text: unknown = Reflect.get(Object(call[0]), 'text') ?? call[0];
    const command =
      typeof text === 'string' && controlWord.test(text)
        ? transactionControl.exec(text.replace(quoted, ' '))?.[1]
        : undefined;
    if (command === undefined && !isOver) {
      beforeQuery();
      const result = client.query(...call);
      // A cursor, or a query with a callback, has no promise.
      if (result instanceof Promise) settled = result.then(onSuccess, onError);
      return result;
    }
    const message =
      command === undefined
        ? 'the transaction of the checkpoint has ended; start every query before the handler returns'
        : `a handler must not run ${command.toUpperCase()} in the transaction of its checkpoint; throw to roll back, or use a SAVEPOINT`;
    const error = new LogLogError('INVALID_ARGUMENT', message);
    refusal ??= error;
    return Promise.reject(error);
  };
  const view = new Proxy(client, {
    get: (target, name) =>
      name === 'query' ? query : name === 'release' ? ignore : Reflect.get(target, name),
  });
  try {
    const position = await work(view);
    isOver = true;
    await (signal === undefined ? settled : untilAborted(settled, signal));
    if ((refusal ?? failure) !== undefined) throw refusal ?? failure;
    return position;
  } finally {
    isOver = true;
  }
}

/**
 * Returns a function to call before each query. `pg` makes a system call for each, which costs as much as the rest of the query. With
 * `pipeline: true`, the queries of one turn of the event loop can share them.
 */
function writeCombiner(client: object): () => void {
  const { pipeline, connection } = client as {
    pipeline?: boolean;
    connection?: { stream?: unknown };
  };
  const socket = connection?.stream;
  if (pipeline !== true || !(socket instanceof Writable)) return ignore;
  let count = 0;
  const endTurn = (): void => {
    count = 0;
    socket.uncork();
  };
  return () => {
    if (count === 0) process.nextTick(endTurn);
    else if (count % queriesPerWrite === 0) socket.uncork();
    if (count++ % queriesPerWrite === 0) socket.cork();
  };
}

async function read(
  pool: Pool<Connection>,
  { source, name }: CheckpointKey,
): Promise<string | undefined> {
  try {
    return positionIn(await pool.query(`SELECT position FROM ${table} ${ofKey}`, [source, name]));
  } catch (error) {
    if (Reflect.get(Object(error), 'code') !== undefinedTable) throw error;
    await pool.query(createTable);
    return undefined;
  }
}

async function transact(
  client: Connection,
  { source, name }: CheckpointKey,
  expected: string | undefined,
  work: () => Promise<string>,
): Promise<boolean> {
  await client.query(beginning(crc32(JSON.stringify([source, name])) >>> 1));
  const found = await client.query(`SELECT position FROM ${table} ${ofKey} FOR UPDATE`, [
    source,
    name,
  ]);
  if (positionIn(found) !== expected) return client.query('ROLLBACK').then(() => false);
  const values = [source, name, await work()];
  // This query fails if an earlier one has aborted the transaction, in which case COMMIT would silently roll back.
  await client.query(
    expected === undefined
      ? `INSERT INTO ${table} VALUES ($1, $2, $3)`
      : `UPDATE ${table} SET position = $3 ${ofKey}`,
    values,
  );
  await client.query('COMMIT');
  return true;
}

/**
 * Only the holder of the cursor begins a transaction. Another one of the same consumer belongs to a replica that is frozen or cut
 * off, or to an aborted attempt, and its locks would block this one indefinitely. The advisory lock identifies it.
 */
function beginning(hash: number): string {
  const oid = `'${table}'::regclass::oid`;
  const lock = `${oid}::int, ${hash}`;
  return `BEGIN;
    SELECT CASE WHEN NOT pg_try_advisory_xact_lock(${lock}) THEN (
      SELECT count(pg_terminate_backend(pid)) FROM pg_locks
      WHERE locktype = 'advisory' AND classid = ${oid} AND objid = ${hash} AND objsubid = 2 AND pid <> pg_backend_pid()
        AND database = (SELECT oid FROM pg_database WHERE datname = current_database())) END;
    SELECT pg_advisory_xact_lock(${lock})`;
}

function positionIn(result: unknown): string | undefined {
  return (result as Result).rows[0]?.['position'] as string | undefined;
}
