/** A small pooled buffer keeps its whole slab in memory, so no retained value may be one. */
import t from 'tap';
import { HeapBytes } from '../../machine/store/decoded-values.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { rawOf } from '../../machine/store/key-values.js';
import { decodeRecords, encodeRecord } from '../../machine/store/state-records.js';
import { appendBytes, chunkKey } from '../../streams/state/chunks.js';
import { addLetter } from '../../streams/state/dead-letters.js';
import type { WorkItem } from '../../streams/state/work-items.js';
import type { Group } from '../../streams/state/groups.js';
import type { StreamRecord } from '../../streams/state/stream-record.js';
import { OpenChunk } from '../../streams/state/open-chunk.js';

/** The bytes that a value keeps in memory beyond its own; undefined if it is not a buffer. */
function excessOf(value: unknown): number | undefined {
  return Buffer.isBuffer(value) ? value.buffer.byteLength - value.length : undefined;
}

t.test('a value that a machine sets owns its memory', async (t) => {
  const store = await KeyValueStore.open(null);
  store.transact(() => store.set('hash', Buffer.from('0123456789abcdef')));
  store.transact(() => store.set('page', Buffer.alloc(1000)));
  t.type(rawOf(store).cached('hash'), HeapBytes);
  t.equal(excessOf(rawOf(store).cached('page')), 0);
});

t.test('a value from a snapshot owns its memory', async (t) => {
  async function* pieces() {
    yield encodeRecord('hash', Buffer.alloc(32));
  }
  const excess = [];
  for await (const [, value] of decodeRecords(pieces())) excess.push(excessOf(value));
  t.strictSame(excess, [0]);
});

t.test('new, open and full chunks of a stream own their memory', async (t) => {
  const store = await KeyValueStore.open(null);
  const bytes = Buffer.alloc(900);
  const append = (count: number) => {
    store.transact(() =>
      appendBytes(store, 1, count * bytes.length, bytes, { place: 1, timeMs: 1, check: 1 }),
    );
    return rawOf(store).cached(chunkKey(1, 0));
  };
  t.equal(excessOf(append(0)), 0);
  // An open chunk hides its buffer, so this checks that it takes nothing from the pool.
  const before = Buffer.allocUnsafe(8);
  const open = append(1);
  const after = Buffer.allocUnsafe(8);
  t.ok(open instanceof OpenChunk);
  t.ok(after.byteOffset === 0 || after.byteOffset === before.byteOffset + before.length);
  append(2);
  t.equal(excessOf(append(3)), 0);
});

t.test('a dead letter owns its memory', async (t) => {
  const store = await KeyValueStore.open(null);
  const group = { id: 7, name: 'mail', prefix: 'mail/' } as Group;
  const parked: WorkItem = {
    path: 'a',
    id: 1,
    position: 0,
    attempts: 1,
    queue: 'parked',
    dueMs: 0,
    sinceMs: 0,
  };
  const step = { store, timeMs: 0, isLimitsVersion: true, stamps: undefined };
  const stream = { contentType: 'text/plain' } as StreamRecord;
  store.transact(() => addLetter(step, group, parked, stream, Buffer.alloc(10)));
  const excess = [...store.entries()].flatMap(([key]) => excessOf(rawOf(store).cached(key)) ?? []);
  t.strictSame(excess, [0]);
});
