// The read side. It follows the feed of all orders, and keeps a table in PostgreSQL up to date.
//
// One transaction applies an event and moves the position. It also compares the previous position, so any number of replicas
// can run, and each event is applied exactly once.

import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { hasCode } from './orders.js';

/** @typedef {import('./orders.js').OrderEvent | import('./orders.js').Erasure} Event */

/**
 * Runs until the streams close. PGHOST and its relatives select the database.
 * @param {import('@loglog/loglog').Streams} streams
 */
export async function project(streams) {
  // The timeout keeps a stalled replica from blocking the others.
  const pool = new pg.Pool({ idle_in_transaction_session_timeout: 10_000, allowExitOnIdle: true });
  pool.on('error', console.error);
  pool.on('connect', (connection) => connection.on('error', console.error));
  for (;;) {
    try {
      await pool.query(await readFile(new URL('schema.sql', import.meta.url), 'utf8'));
      await follow(await streams.feed('orders/'), pool);
    } catch (error) {
      if (hasCode(error, 'CLOSED')) return;
      console.error(error);
    }
    await sleep(1000); // another replica does the work, or the database is down
  }
}

/**
 * Returns when another replica has moved the position.
 * @param {import('@loglog/loglog').Feed<Event>} feed
 * @param {pg.Pool} pool
 */
async function follow(feed, pool) {
  const { rows } = await pool.query("SELECT position FROM projections WHERE name = 'orders'");
  let from = rows[0].position;
  try {
    for await (const { path, position, time, messages } of feed.read({ from, follow: true })) {
      const queries = messages.map((event) => queryFor(path, time, event));
      if (!(await move(pool, from, position, queries))) return;
      from = position;
    }
  } catch (error) {
    if (!hasCode(error, 'HISTORY_CHANGED')) throw error;
    // A restore has lost events that the table reflects, so build it again.
    await move(pool, from, 'start', [{ text: 'DELETE FROM orders' }]);
  }
}

/**
 * @param {string} path
 * @param {Date} time
 * @param {Event} event
 * @returns {pg.QueryConfig}
 */
function queryFor(path, time, event) {
  if (event.type === 'erased')
    return { text: 'DELETE FROM orders WHERE path = ANY ($1)', values: [event.paths] };
  if (event.type === 'placed') {
    const text = `INSERT INTO orders VALUES ($1, $2, 'placed', $3)
      ON CONFLICT (path) DO UPDATE SET address = $2, status = 'placed', changed = $3`;
    return { text, values: [path, event.address, time] };
  }
  const text = 'UPDATE orders SET status = $2, changed = $3 WHERE path = $1';
  return { text, values: [path, event.type, time] };
}

/**
 * Runs the queries and returns true, unless the position is no longer `from`.
 * @param {pg.Pool} pool
 * @param {string} from
 * @param {string} to
 * @param {pg.QueryConfig[]} queries
 */
async function move(pool, from, to, queries) {
  const connection = await pool.connect();
  let isCommitted = false;
  try {
    await connection.query('BEGIN');
    const { rowCount } = await connection.query(
      "UPDATE projections SET position = $2 WHERE name = 'orders' AND position = $1",
      [from, to],
    );
    if (rowCount === 1) for (const query of queries) await connection.query(query);
    await connection.query('COMMIT');
    isCommitted = true;
    return rowCount === 1;
  } finally {
    connection.release(!isCommitted); // closing the connection rolls the transaction back
  }
}
