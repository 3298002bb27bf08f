/** How fast the example of an event store rebuilds its table, beside that of 0.13.0, and how long `caughtUp` takes after a write. */
import { Command } from 'commander';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { postgresCheckpoint } from '../client/postgres.js';
import type * as Package from '../index.js';
import { open, Streams } from '../index.js';
import { repositoryRoot } from '../test/project/repository.js';
import { countRange, number } from '../test/support/command-line.js';
import { importFrom } from './checkout.js';
import { runProgram } from './command.js';
import { median, pairedRatio, ratioText } from './ratio.js';
import { table } from './report.js';
import { inDirectory } from './run.js';

interface Flags {
  readonly baseline: string;
  readonly orders: number;
  readonly rounds: number;
}

const events = [
  { type: 'placed', address: '1 Main Street' },
  { type: 'paid' },
  { type: 'shipped' },
];
const writes = 200;

/** The benchmark creates and drops only this schema. */
const schema = 'loglog_bench';
const options = `-c search_path=${schema}`;
const emptySchema = `DROP SCHEMA IF EXISTS ${schema} CASCADE; CREATE SCHEMA ${schema}`;

const command = new Command('projection')
  .description('times a projection into the PostgreSQL that PGHOST and its relatives select')
  .requiredOption('--baseline <directory>', 'a built checkout of 0.13.0')
  .addOption(number('--orders <count>', `orders of ${events.length} events`, countRange, 3000))
  .addOption(number('--rounds <count>', 'turns of each example', countRange, 5));

async function fill(checkout: string, directory: string, orders: number): Promise<void> {
  const { open: openOwn } = (await importFrom(checkout, '@loglog/loglog')) as typeof Package;
  const { streams, close } = await openOwn({ directory, handleSignals: false });
  await streams.feed('orders/');
  const paths = Array.from({ length: orders }, (_, order) => `orders/7/${order}`);
  for (const [step, event] of events.entries()) {
    const condition = step === 0 ? { expect: null } : {};
    await Promise.all(paths.map((path) => streams.append(path, event, condition)));
  }
  await close();
}

/** Returns the events per second, from the first row that the example commits to the last. */
async function rebuildTurn(
  pool: pg.Pool,
  checkout: string,
  data: string,
  orders: number,
): Promise<number> {
  await pool.query(emptySchema);
  await pool.query(await readFile(join(checkout, 'examples/event-sourcing/schema.sql'), 'utf8'));
  // The lock keeps the example from beginning before the clock does.
  const gate = await pool.connect();
  await gate.query('BEGIN; LOCK orders IN SHARE MODE');
  const env = { ...process.env, PGOPTIONS: options, LOGLOG_DATA: data, PORT: '0' };
  const server = join(checkout, 'examples/event-sourcing/server.js');
  const child = spawn(process.execPath, [server], { env, stdio: ['ignore', 'ignore', 'inherit'] });
  const exited = once(child, 'exit');
  const until = async (query: string, values: unknown[] = []): Promise<void> => {
    while ((await pool.query(query, values)).rowCount === 0) {
      if (child.exitCode !== null) throw new Error(`${server} has exited`);
      await sleep(10);
    }
  };
  try {
    await until("SELECT FROM pg_locks WHERE NOT granted AND relation = 'orders'::regclass");
    await gate.query('COMMIT');
    const startMs = performance.now();
    await until("SELECT FROM orders WHERE path = $1 AND status = 'shipped'", [
      `orders/7/${orders - 1}`,
    ]);
    return (1000 * orders * events.length) / (performance.now() - startMs);
  } finally {
    gate.release(true);
    child.kill();
    await exited;
  }
}

/** Returns the median duration of `caughtUp`, in the active replica and in a standby. */
async function caughtUpMs(pool: pg.Pool, directory: string): Promise<number[]> {
  await pool.query(`${emptySchema}; CREATE TABLE paths (path text)`);
  const { streams, client, close } = await open({ directory, handleSignals: false });
  const other = await Streams.open(client, { replica: false });
  const checkpoint = postgresCheckpoint(pool);
  await streams.create('orders/1', { contentType: 'application/json' });
  const medians: number[] = [];
  for (const replica of [streams, other]) {
    const feed = await replica.feed('orders/');
    const worker = await feed.consume('paths', { checkpoint }, ({ path, transaction }) =>
      transaction.query('INSERT INTO paths VALUES ($1)', [path]),
    );
    const durationsMs: number[] = [];
    for (let write = 0; write < writes; write += 1) {
      await replica.append('orders/1', { write });
      const startMs = performance.now();
      await worker.caughtUp();
      durationsMs.push(performance.now() - startMs);
    }
    medians.push(median(durationsMs));
  }
  await other.close();
  await close();
  return medians;
}

await runProgram(command, async ({ baseline, orders, rounds }: Flags) => {
  const pool = new pg.Pool({ options });
  const rows = await inDirectory(tmpdir(), 'projection', async (directory) => {
    const sides = [repositoryRoot, resolve(baseline)].map((checkout, index) => ({
      checkout,
      data: join(directory, `data-${index}`),
      rates: [] as number[],
    }));
    for (const { checkout, data } of sides) await fill(checkout, data, orders);
    for (let round = 0; round < rounds; round += 1)
      for (const { checkout, data, rates } of round % 2 === 0 ? sides : sides.toReversed())
        rates.push(await rebuildTurn(pool, checkout, data, orders));
    const [ours = [], theirs = []] = sides.map(({ rates }) => rates);
    const [active, standby] = await caughtUpMs(pool, join(directory, 'latency'));
    return [
      [
        'rebuild, events per second',
        ...[ours, theirs].map((each) => median(each).toFixed(0)),
        ratioText(pairedRatio(ours, theirs)),
      ],
      ['caughtUp in the active replica', `${active?.toFixed(1)} ms`, '', ''],
      ['caughtUp in a standby', `${standby?.toFixed(1)} ms`, '', ''],
    ];
  });
  await pool.query(`DROP SCHEMA ${schema} CASCADE`);
  await pool.end();
  console.log(table([['', 'this build', 'baseline', 'ratio'], ...rows]).join('\n'));
});
