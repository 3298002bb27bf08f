/** Work on a large store proceeds in steps that are bounded by count, because each key may cost a synchronous read. */
import t from 'tap';
import { applyCommand } from '../../records/machine.js';
import { endOf, prefixes } from '../../records/core/store-keys.js';
import { inPieces } from '../../machine/snapshots/snapshot-format.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { indexEntry } from '../../machine/index/index-entry.js';
import { KeyIndex } from '../../machine/index/key-index.js';
import type { StateDisk } from '../../machine/store/state-disk.js';

t.test('the pieces of a snapshot do not grow with the number of records', async (t) => {
  const largestPiece = (length: number): number => {
    const records = Array.from({ length }, (_, index) => Buffer.from([index % 256, 0]));
    const pieces = Array.from(inPieces(records), (piece) => Buffer.from(piece));
    t.ok(Buffer.concat(pieces).equals(Buffer.concat(records)));
    return Math.max(...pieces.map((piece) => piece.length));
  };
  t.equal(largestPiece(5000), largestPiece(2500));
});

async function largestBatchOfDeletions(length: number): Promise<number> {
  const keys = Array.from({ length }, (_, index) => `k${index}`);
  const index = new KeyIndex();
  for (const key of keys) index.load(key, indexEntry(0, 1));
  const batches: number[] = [];
  const disk: StateDisk = {
    applied: 0,
    metadata: { version: 1 },
    index,
    damage: undefined,
    read: () => '0',
    snapshot: () => ({ read: () => undefined, close() {} }),
    write: async (changes) => void batches.push(changes.length),
    async clear() {},
    async close() {},
  };
  const store = await KeyValueStore.open(disk);
  for (let at = 0; at < keys.length; at += 1000) {
    store.transact(() => keys.slice(at, at + 1000).forEach((key) => store.delete(key)));
    await store.advance(at + 1);
    await new Promise(setImmediate);
  }
  return Math.max(0, ...batches);
}

t.test('the batches of a store do not grow with the number of deletions', async (t) => {
  const largest = await largestBatchOfDeletions(10_000);
  t.ok(largest > 0);
  t.equal(await largestBatchOfDeletions(20_000), largest);
});

// These numbers are part of what `apply` does, and so of the format.
t.test('a command removes 250 expired keys, or as many as it has calls', async (t) => {
  const store = await KeyValueStore.open(null);
  let sequence = 0;
  const keysAfter = (timeMs: number, count: number, ttlMs: number) => {
    sequence += 1;
    const calls = Array.from({ length: count }, (_, index) => [
      'setKey',
      { key: `${sequence}/${index}`, json: '1', ttlMs },
    ]);
    const command = Buffer.from(JSON.stringify({ session: 's', sequence, calls }));
    store.transact(() => applyCommand(store, command, timeMs, 3, 1));
    return store.index.count(prefixes.key, endOf(prefixes.key));
  };
  t.same([keysAfter(1000, 1000, 10), keysAfter(1000, 1000, 10)], [1000, 2000]);
  t.equal(keysAfter(2000, 0, 10), 1750);
  t.equal(keysAfter(2000, 1000, 10), 1750);
});
