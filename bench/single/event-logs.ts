/** The systems that store single events, behind one interface. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type * as Launcher from '../../cli/serve/local-cluster.js';
import type * as Library from '../../index.js';
import type { SqliteConstructor } from '../../machine/sqlite/sqlite-database.js';

export type Plan = { readonly directory: string } & (
  | { readonly type: 'embedded'; readonly checkout: string; readonly scrubIntervalMs?: number }
  | { readonly type: 'cluster'; readonly checkout: string }
  | { readonly type: 'sqlite' | 'jetstream' }
);

export interface EventLog {
  /** Resolves when the entry is durable. */
  append(entry: Buffer): Promise<unknown>;
  /** With `isSingle`, the result is that of awaited appends, but it takes less time. */
  fill(entry: Buffer, count: number, isSingle: boolean): Promise<unknown>;
  readAll(onEntry: (bytes: number) => void): Promise<void>;
  close(): Promise<void>;
}

/** Writers that fill a log with single events, because each has only a few batches in flight. */
const singleWriters = 32;

/** Loads only the modules of that system, because the start of the process is measured. */
export async function openEventLog(plan: Plan): Promise<EventLog> {
  const { directory } = plan;
  switch (plan.type) {
    case 'embedded': {
      const { open } = await load<typeof Library>(plan.checkout, 'index.js');
      const { scrubIntervalMs } = plan;
      const opened = await open({
        directory,
        ...(scrubIntervalMs !== undefined && { scrubIntervalMs }),
      });
      return eventLogOf(opened.client, () => opened.close());
    }
    case 'cluster': {
      const { connect } = await load<typeof Library>(plan.checkout, 'index.js');
      const { LocalCluster } = await load<typeof Launcher>(
        plan.checkout,
        'cli/serve/local-cluster.js',
      );
      const { startLogLog } = await import('../loglog.js');
      const cluster = await startLogLog(directory, { LocalCluster, connect });
      return eventLogOf(cluster.client, () => cluster.stop());
    }
    case 'jetstream': {
      const { startJetStream } = await import('../peers/jetstream.js');
      const { log, stop } = await startJetStream(directory, 'always');
      return {
        append: (entry) => log.append(entry),
        fill: (entry, count) => log.fill(entry, count),
        readAll: (onEntry) => log.readAll(onEntry),
        close: stop,
      };
    }
    case 'sqlite':
      return openSqlite(directory);
  }
}

function load<Module>(checkout: string, path: string): Promise<Module> {
  return import(pathToFileURL(join(checkout, 'dist', path)).href);
}

function eventLogOf(client: Library.Client, close: () => Promise<void>): EventLog {
  const write = async (entry: Buffer, count: number, options: Library.WriterOptions) => {
    const writer = client.writer(options);
    for (let written = 0; written < count; written += 1) await writer.write(entry);
    await writer.flush();
    await writer.close();
  };
  return {
    append: (entry) => client.append(entry),
    fill(entry, count, isSingle) {
      if (!isSingle) return write(entry, count, {});
      const options = { batchBytes: 1, bytesInFlightMax: 32 * entry.length };
      return Promise.all(
        Array.from({ length: singleWriters }, () => write(entry, count / singleWriters, options)),
      );
    },
    async readAll(onEntry) {
      for await (const { data } of client.read()) onEntry(data.length);
    },
    close,
  };
}

/** WAL with a sync for each commit. The appends of one turn of the event loop share a commit, as they do in LogLog. */
async function openSqlite(directory: string): Promise<EventLog> {
  // The types of Node.js 20 do not have this module.
  const name = 'node:sqlite';
  const { DatabaseSync } = (await import(name)) as { DatabaseSync: SqliteConstructor };
  const database = new DatabaseSync(join(directory, 'events.db'));
  database.exec(
    'pragma journal_mode = wal; pragma synchronous = full; create table if not exists log (id integer primary key, data blob)',
  );
  const insert = database.prepare('insert into log (data) values (?)');
  const select = database.prepare('select id, data from log order by id');
  let committed: Promise<unknown> | undefined;
  const commitSoon = async (): Promise<void> => {
    database.exec('begin');
    await new Promise(setImmediate);
    committed = undefined;
    database.exec('commit');
  };
  const append = (entry: Buffer): Promise<unknown> => {
    committed ??= commitSoon();
    insert.run(entry);
    return committed;
  };
  return {
    append,
    fill: (entry, count) => Promise.all(Array.from({ length: count }, () => append(entry))),
    async readAll(onEntry) {
      for (const row of select.iterate()) onEntry((row as { data: Uint8Array }).data.length);
    },
    close: async () => database.close(),
  };
}
