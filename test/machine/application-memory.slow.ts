/**
 * LogLog never detaches, reuses or changes a buffer that an application has given or received. Buffers are freed early
 * only with `ArrayBuffer.prototype.transfer`, so on Node.js 20 that is replaced by an equivalent.
 */
import t from 'tap';
import type { StateMetadata, StateStore } from '../../index.js';
import { Machine, open } from '../../index.js';
import { counters } from './machine-fixture.js';

if (!('transfer' in ArrayBuffer.prototype)) {
  Object.defineProperty(ArrayBuffer.prototype, 'transfer', {
    value(this: ArrayBuffer) {
      return structuredClone(this, { transfer: [this] });
    },
  });
}

/** Its state is a list of buffers, which it never copies. */
class ListStore implements StateStore<Buffer[]> {
  state: Buffer[] = [];
  applied = 0;
  metadata: StateMetadata = { version: 1 };

  transact<Result>(change: () => Result): Result {
    return change();
  }

  advance(offset: number, metadata = this.metadata): undefined {
    this.applied = offset;
    this.metadata = metadata;
  }

  *copy(): Generator<Buffer, void> {
    yield* [...this.state];
  }

  async restore(pieces: AsyncIterable<Buffer>, applied: number, metadata?: StateMetadata) {
    this.state = [];
    for await (const piece of pieces) this.state.push(piece);
    this.advance(applied, metadata);
  }

  async flush(): Promise<void> {}

  async close(): Promise<void> {}
}

function listOptions(store = new ListStore()) {
  return {
    name: 'list',
    store: async () => store,
    apply: ({ command, store: list }: { command: Buffer; store: Buffer[] }) => list.push(command),
  };
}

const contents = (): Buffer[] => Array.from({ length: 8 }, (_, at) => Buffer.alloc(700_000, at));
const whole = Buffer.concat(contents());
const isWhole = (parts: readonly Uint8Array[]): boolean =>
  parts.every(({ length }) => length > 0) && Buffer.concat(parts).equals(whole);

t.test('with an embedded node', async (t) => {
  await using loglog = await open({ temporary: true, handleSignals: false });
  const { client, streams } = loglog;

  await t.test('a store keeps its commands and restored pieces across snapshots', async (t) => {
    const commands = contents();
    await using first = await Machine.open(client, listOptions());
    for (const command of commands) await first.submit(command);
    await first.snapshot();
    await using second = await Machine.open(client, listOptions());
    await second.snapshot();
    await second.snapshot();
    await using third = await Machine.open(client, listOptions());
    const kept = [commands, first.store, second.store, third.store];
    t.same(kept.map(isWhole), [true, true, true, true]);
  });

  await t.test('entries survive being appended, read and put into a snapshot', async (t) => {
    const entries = contents();
    const { end: from } = await client.end();
    for (const entry of entries) await client.append(entry);
    const read: Buffer[] = [];
    for await (const { data } of client.read({ from }))
      if (data.length === 700_000) read.push(data);
    const store = new ListStore();
    await using machine = await Machine.open(client, { ...listOptions(store), name: 'entries' });
    store.state = read;
    await machine.snapshot();
    for (const entry of read) await client.append(entry);
    t.same([entries, read].map(isWhole), [true, true]);
  });

  await t.test('stream data survives being appended, read and appended again', async (t) => {
    const appends = contents();
    await streams.create('original');
    await streams.create('copy');
    for (const append of appends) await streams.append('original', append);
    const read: Uint8Array[] = [];
    for await (const { data } of streams.read('original')) read.push(data);
    await Promise.all(read.map((data) => streams.append('copy', data)));
    t.same([appends, read].map(isWhole), [true, true]);
  });
});

t.test('a store may fill the same buffer for each piece of a snapshot', async (t) => {
  const { cluster, run } = await counters();
  const store = new ListStore();
  store.copy = function* () {
    const buffer = Buffer.alloc(1000);
    for (const part of this.state) yield buffer.subarray(0, part.copy(buffer));
  };
  const first = await run(Machine.open(cluster.client('first'), listOptions(store)));
  for (const command of ['one', 'two', 'three']) await run(first.submit(command));
  await run(first.snapshot());
  const second = await run(Machine.open(cluster.client('second'), listOptions()));
  t.equal(second.store.join(''), 'onetwothree');
});
