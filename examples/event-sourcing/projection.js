// The read side: a table in PostgreSQL. Each event is applied exactly once, however many replicas run.

import { readFile } from 'node:fs/promises';
import { postgresCheckpoint } from '@loglog/loglog/postgres';
import pg from 'pg';

const pool = new pg.Pool({ pipeline: true, allowExitOnIdle: true }); // PGHOST and its relatives select the database

/** @param {import('@loglog/loglog').Feed<import('./orders.js').OrderEvent>} feed */
export async function project(feed) {
  await pool.query(await readFile(new URL('schema.sql', import.meta.url), 'utf8'));
  const options = { checkpoint: postgresCheckpoint(pool) };
  return feed.consume('table', options, ({ path, time, nextOffset, messages, transaction }) => {
    // The checkpoint awaits the queries before it commits, so they need no round trip each.
    const run = (/** @type {keyof typeof queries} */ name, /** @type {unknown[]} */ values) =>
      void transaction.query({ name, text: queries[name], values });
    for (const { type, address, offsets } of messages) {
      if (type === 'erased') run('erase', [offsets]);
      else if (type === 'placed') run('place', [path, address, time, nextOffset]);
      else run('change', [path, type, time]);
    }
  });
}

// A query with a name is planned only once per connection.
const queries = {
  erase: 'DELETE FROM orders WHERE placed_offset = ANY ($1)',
  place: `INSERT INTO orders VALUES ($1, $2, 'placed', $3, $4)
    ON CONFLICT (path) DO UPDATE SET address = $2, status = 'placed', changed = $3, placed_offset = $4`,
  change: 'UPDATE orders SET status = $2, changed = $3 WHERE path = $1',
};
