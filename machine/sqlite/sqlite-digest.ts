/** A digest of the rows of a database, independent of their order, the page layout and the SQLite version. */
import { hash } from 'node:crypto';
import type { SqliteDatabase } from './sqlite-database.js';

/** Virtual tables and their shadow tables are left out: their content depends on the module's version. */
const tablesQuery = `SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'table'
  AND name NOT GLOB 'sqlite_*' AND name NOT IN ('loglog_machine', 'loglog_metadata')`;

const digestBits = 128;

/** Yields after each row. The connection must be in a read transaction. */
export function* digestOfRows(database: SqliteDatabase): Generator<void, string> {
  let sum = 0n;
  for (const table of namesOf(database.prepare(tablesQuery).all())) {
    const columns = namesOf(database.prepare('SELECT name FROM pragma_table_info(?)').all(table));
    const rows = database.prepare(`SELECT ${columns.map(exactValue).join()} FROM ${quoted(table)}`);
    for (const row of rows.iterate()) {
      const digest = hash('sha256', JSON.stringify([table, row]));
      sum += BigInt(`0x${digest.slice(0, digestBits / 4)}`);
      yield;
    }
  }
  return BigInt.asUintN(digestBits, sum).toString(16);
}

/** Integers beyond 2^53 and invalid UTF-8 survive as hex. SQLite versions format reals differently. */
function exactValue(name: string): string {
  const column = quoted(name);
  return `iif(typeof(${column}) = 'real', ${column}, typeof(${column}) || hex(${column})) AS ${column}`;
}

function quoted(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

function namesOf(rows: readonly unknown[]): string[] {
  return rows.map((row) => (row as { name: string }).name);
}
