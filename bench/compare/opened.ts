/** The rows of `open` with default options: in one process, and in a second process that has attached to it. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type * as Library from '../../index.js';
import type * as Backend from '../../records/jobs/bullmq/index.js';
import { importFrom } from '../checkout.js';
import { repeat } from '../driving.js';
import { firstGetRate } from '../keys/first-gets.js';
import type { Load } from './layers.js';
import { calls } from './layers.js';

const streamCount = 100;
const firstKeyCount = 10_000;
const body = 'x'.repeat(100);

type Row = (loglog: Library.LogLog, checkout: string) => Promise<Load>;

async function createStreams({ streams }: Library.LogLog, content?: string): Promise<void> {
  let next = 0;
  const options = { contentType: 'text/plain', ...(content !== undefined && { content }) };
  await repeat(streamCount, 10, async () => void (await streams.create(`s${next++}`, options)));
}

const appends =
  (concurrency: number): Row =>
  async (loglog) => {
    await createStreams(loglog);
    let next = 0;
    return calls(() => loglog.streams.append(`s${next++ % streamCount}`, body), concurrency);
  };

/** Each call reads a whole stream. */
const reads =
  (concurrency: number, bytes: number): Row =>
  async (loglog) => {
    await createStreams(loglog, 'x'.repeat(bytes));
    let next = 0;
    return calls(async () => {
      for await (const _chunk of loglog.streams.read(`s${next++ % streamCount}`));
    }, concurrency);
  };

/** Each call sets or gets one of as many keys as there are streams. The owner answers most of these gets itself. */
const keyCalls =
  (method: 'set' | 'get', concurrency: number): Row =>
  async ({ keys }) => {
    let next = 0;
    const set = (): Promise<unknown> => keys.set(`k${next++ % streamCount}`, body);
    const get = (): Promise<unknown> => keys.get(`k${next++ % streamCount}`);
    await repeat(streamCount, 10, async () => void (await set()));
    return calls(method === 'set' ? set : get, concurrency);
  };

/** Each call gets a key that has been written since it was last read, so the node answers. The writes are not timed. */
const firstGets =
  (concurrency: number): Row =>
  async ({ keys }) =>
  async (seconds) => {
    const set = (key: number): Promise<unknown> => keys.set(`k${key}`, body);
    const get = (key: number): Promise<unknown> => keys.get(`k${key}`);
    return firstGetRate({ set, get }, firstKeyCount, concurrency, 1000 * seconds);
  };

/** Each call adds a job, and ends when a worker has begun it. */
const jobs: Row = async (loglog, checkout) => {
  const { createBackend } = (await importFrom(checkout, '@loglog/loglog/bullmq')) as typeof Backend;
  const { Queue, setDefaultBackendFactory, Worker } = await import('bullmq');
  setDefaultBackendFactory(await createBackend(loglog));
  const waiting = new Map<number, () => void>();
  const run = async ({ data }: { data: number }): Promise<void> => waiting.get(data)?.();
  await new Worker('bench', run, { connection: {}, concurrency: 16 }).waitUntilReady();
  const queue = new Queue('bench', { connection: {} });
  let next = 0;
  return calls(async () => {
    const number = next++;
    const begun = new Promise<void>((resolve) => waiting.set(number, resolve));
    await queue.add('job', number, { removeOnComplete: true });
    await begun;
    waiting.delete(number);
  }, 16);
};

/** Each pass consumes the whole log with an empty handler. Releases before 0.13.0 do that with a loop. */
const consumption =
  (batches: number, entriesPerBatch: number): Row =>
  async ({ client }) => {
    const batch = Array<string>(entriesPerBatch).fill(body);
    // One at a time, because concurrent appends would share a batch.
    await repeat(batches, 1, async () => void (await client.append(batch)));
    const pass = async (): Promise<void> => {
      await client.cursor('bench').save(0);
      if ('consume' in Object(client))
        return void (await client.consume('bench', { follow: false }, async () => {}));
      const options = { cursor: 'bench', follow: false };
      for await (const _entry of client.read(options));
    };
    const passes = calls(pass, 1);
    return async (seconds) => batches * entriesPerBatch * (await passes(seconds));
  };

/** Each pass reads the whole log. */
const replay =
  (batches: number, entriesPerBatch: number): Row =>
  async ({ client }) => {
    const batch = Array<string>(entriesPerBatch).fill(body);
    await repeat(batches, 1, async () => void (await client.append(batch)));
    const passes = calls(async () => {
      for await (const _entry of client.read());
    }, 1);
    return async (seconds) => batches * entriesPerBatch * (await passes(seconds));
  };

const rows: Readonly<Record<string, Row>> = {
  append: async ({ client }) => calls(() => client.append(body)),
  'consume-bulk': consumption(500, 1000),
  'consume-single': consumption(50_000, 1),
  'log-bulk': replay(500, 1000),
  'log-single': replay(50_000, 1),
  'stream-1': appends(1),
  'stream-16': appends(16),
  'stream-64': appends(64),
  'stream-256': appends(256),
  'read-1': reads(1, 1000),
  'read-16': reads(16, 1000),
  'read-bulk': reads(1, 2 ** 20),
  'set-1': keyCalls('set', 1),
  'set-64': keyCalls('set', 64),
  'set-256': keyCalls('set', 256),
  'first-get-1': firstGets(1),
  'first-get-64': firstGets(64),
  'first-get-256': firstGets(256),
  'repeated-get-1': keyCalls('get', 1),
  'repeated-get-64': keyCalls('get', 64),
  'repeated-get-256': keyCalls('get', 256),
  jobs,
};

/** An `attached-` row compares an attached process with the owner, both of this checkout. */
export const openedRows = ['owner', 'attached'].flatMap((role) =>
  Object.keys(rows).map((name) => `${role}-${name}`),
);

export async function startOpened(
  row: string,
  library: typeof Library,
  checkout: string,
  directory: string,
): Promise<Load | null> {
  const start = rows[row.slice(row.indexOf('-') + 1)];
  if (library.open === undefined || start === undefined) return null;
  if (row.startsWith('attached-')) {
    const owner = fork(fileURLToPath(new URL('idle-owner.js', import.meta.url)), [directory]);
    await once(owner, 'message');
  }
  const logger = { debug() {}, info() {}, warn() {}, error: console.error };
  return start(await library.open({ directory, logger }), checkout);
}
