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
      /** @type {import('@loglog/loglog').Feed<Event>} */
      const feed = await streams.feed('orders/');
      while (await follow(feed, pool));
    } catch (error) {
      if (hasCode(error, 'CLOSED')) return;
      console.error(error);
    }
    await sleep(1000); // another replica does the work, or the database is down
  }
}

/**
 * Returns false when another replica has moved the position. Otherwise it returns true after ten seconds, so that even an idle
 * projection notices when its position is reset.
 * @param {import('@loglog/loglog').Feed<Event>} feed
 * @param {pg.Pool} pool
 */
async function follow(feed, pool) {
  const { rows } = await pool.query("SELECT position FROM projections WHERE name = 'orders'");
  let from = rows[0].position;
  const signal = AbortSignal.timeout(10_000);
  for await (const entry of feed.read({ from, follow: true, signal })) {
    const queries = entry.messages.map((event) => queryFor(entry, event));
    if (!(await move(pool, from, entry.position, queries))) return false;
    from = entry.position;
  }
  return true;
}

/**
 * @param {import('@loglog/loglog').FeedEntry<Event>} entry
 * @param {Event} event
 * @returns {pg.QueryConfig}
 */
function queryFor({ path, time, nextOffset }, event) {
  if (event.type === 'erased')
    return { text: 'DELETE FROM orders WHERE placed_offset = ANY ($1)', values: [event.offsets] };
  if (event.type === 'placed') {
    const text = `INSERT INTO orders VALUES ($1, $2, 'placed', $3, $4)
      ON CONFLICT (path) DO UPDATE SET address = $2, status = 'placed', changed = $3, placed_offset = $4`;
    return { text, values: [path, event.address, time, nextOffset] };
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
