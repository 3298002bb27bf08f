/** An application whose steps its parent calls; see application.ts. Argument: its options, as JSON. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Queue } from 'bullmq';
import type { OpenOptions } from '../../../index.js';
import { until } from '../../support/host-process.js';
import { application } from '../../records/application.js';
import { appendRecord } from '../../support/machine-log.js';

const log = (fields: object, message: string): void =>
  console.log(process.pid, message, JSON.stringify(fields));
const logger = { debug() {}, info() {}, warn: log, error: log };
const options = JSON.parse(process.argv[2] ?? '') as OpenOptions;
const {
  loglog,
  queue: openQueue,
  close,
} = await application({ teardown() {} }, { ...options, logger });
const { streams, keys, client } = loglog;

const paths = ['plain', 'sharded/a', 'sharded/b', 'renewed'];
const keyCount = 20;
let queue: Queue | undefined;

/** Small appends stay in LevelDB, and large ones go to value files. */
const appendsTo = (path: string): Buffer[] =>
  [100, 3000, 200_000, 50].map((outputLength) =>
    createHash('shake256', { outputLength }).update(path).digest(),
  );

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function bytesOf(path: string): Promise<Buffer> {
  return Buffer.concat((await all(streams.read(path))).map(({ data }) => data));
}

export const steps = {
  async populate() {
    await streams.shard('sharded/', { logs: 2 });
    for (const path of paths) {
      await streams.create(path, path === 'renewed' ? { ttlSeconds: 100 } : {});
      for (const bytes of appendsTo(path)) await streams.append(path, bytes);
    }
    for (let i = 0; i < keyCount; i += 1) await keys.set(`key/${i}`, i);
    await (queue ??= openQueue()).add('job', { number: 1 }, { jobId: 'first' });
    await client.logs.create('own');
    await client.log('own').append('entry');
  },

  /** Both expire after the disk was filled. */
  async addExpiring() {
    await keys.set('key/brief', 1, { ttlMs: 1000 });
    await streams.create('brief', { ttlSeconds: 1 });
  },

  /** A lease that is still running makes the next owner write a command when it opens the jobs. */
  holdLock: () =>
    new Promise<void>((held) => {
      const hold = (): Promise<void> => (held(), new Promise(() => {}));
      loglog.locks.request('lock', hold).catch(() => undefined);
    }),

  /** The next batch of each log needs a new segment. In the reserved log, a machine may write it first. */
  async completeSegments(segmentBytes: number) {
    for (const each of [client.log('own'), client]) await each.append(Buffer.alloc(segmentBytes));
    await appendRecord(client, Buffer.alloc(segmentBytes));
  },

  /** Whether a batch of the named log is waiting for the disk. */
  async isBatchWaiting() {
    const [node] = (await client.log('own').status()).nodes;
    return node?.reachable === true && node.durableOffset < node.endOffset;
  },

  async read() {
    await sleep(1000);
    const [brief, first] = await Promise.all([keys.get('key/brief'), keys.get('key/0')]);
    assert.deepEqual([brief, first?.value], [undefined, 0]);
    assert.equal((await all(keys.list('key/'))).length, keyCount);
    for (const path of paths)
      assert.ok((await bytesOf(path)).equals(Buffer.concat(appendsTo(path))), path);
    assert.equal(await streams.inspect('brief'), undefined);
    queue ??= openQueue();
    assert.deepEqual((await queue.getJob('first'))?.data, { number: 1 });
    assert.equal(await queue.getWaitingCount(), 1);
    const [entry] = await all(client.log('own').read());
    assert.equal(String(entry?.data), 'entry');
  },

  async expectRefusals() {
    const refusal = { code: 'RESOURCE_EXHAUSTED', message: /disk space/ };
    await assert.rejects(keys.set('refused', 1), refusal);
    await assert.rejects(streams.create('refused'), refusal);
    await assert.rejects(streams.create('sharded/refused'), refusal);
    await assert.rejects(client.append('refused', { timeoutMs: 500 }), { message: /disk/ });
  },

  async write() {
    await until('a key is accepted', () => keys.set('later', 1), 20_000);
    for (const path of ['later', 'sharded/later']) {
      await until('a stream is accepted', () => streams.create(path), 20_000);
      await streams.append(path, 'later');
    }
  },

  async readLater() {
    assert.equal((await keys.get('later'))?.value, 1);
    for (const path of ['later', 'sharded/later'])
      assert.equal(String(await bytesOf(path)), 'later');
  },

  close,
};

/** A step that fails ends the process. */
async function run({ name, args }: { name: string; args: unknown[] }): Promise<void> {
  process.send?.({ value: await Reflect.get(steps, name)(...args) });
}

process.on('message', (step: Parameters<typeof run>[0]) => void run(step));
process.on('disconnect', () => process.exit(1));
process.send?.({});
