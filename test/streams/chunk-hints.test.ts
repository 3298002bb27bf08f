/** Replicas remember different last chunks, so what they remember must never affect the state. */
import t from 'tap';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import {
  appendBytes,
  chunkKey,
  chunkPrefix,
  chunkStartBefore,
} from '../../streams/state/chunks.js';
import { encodeExtent } from '../../streams/state/extents.js';
import { seededRandom } from '../../testing/seeded-random.js';

async function restore(store: KeyValueStore, records: readonly Buffer[]): Promise<void> {
  async function* pieces() {
    yield* records;
  }
  await store.restore(pieces(), 1);
}

function contentOf(store: KeyValueStore): string {
  return Buffer.concat([...store.copy()]).toString('hex');
}

for (const seed of [1, 2, 3, 4, 5]) {
  t.test(`a store with outdated hints appends like a new one, seed ${seed}`, async (t) => {
    const random = seededRandom(seed);
    const below = (limit: number) => Math.floor(random.fraction() * limit);
    const store = await KeyValueStore.open(null);
    let tails = [0, 0];
    let saved = { tails, records: [] as Buffer[] };
    const differing: number[] = [];
    for (let step = 0; step < 300; step += 1) {
      const id = below(tails.length);
      const tail = tails[id] ?? 0;
      const start = chunkStartBefore(store, id, tail) ?? tail;
      const bytes = random.bytes(1 + below(below(8) === 0 ? 5000 : 300));
      const fresh = await KeyValueStore.open(null);
      await restore(fresh, [...store.copy()]);
      const stamp = step < 100 ? undefined : { place: step, timeMs: step, check: step };
      const append = (target: KeyValueStore) => appendBytes(target, id, tail, bytes, stamp);
      switch (below(16)) {
        case 0: // a failed command
          try {
            store.transact(() => {
              append(store);
              appendBytes(store, id, tail + bytes.length, bytes, stamp);
              throw new RangeError();
            });
          } catch (error) {
            if (!(error instanceof RangeError)) throw error;
          }
          break;
        case 1: // a trim that keeps what a fork reads
          store.transact(() => store.delete(chunkKey(id, start)));
          break;
        case 2: // tiering
          if (start === tail) break;
          store.transact(() => {
            const extent = { streamBytes: tail - start, pack: 0, at: 0, length: 0, checksum: 0 };
            store.set(chunkKey(id, start), encodeExtent(extent));
          });
          break;
        case 3:
          saved = { tails, records: [...store.copy()] };
          break;
        case 4: // an earlier history, whose positions are used again
          await restore(store, saved.records);
          ({ tails } = saved);
          break;
        default:
          for (const each of [store, fresh]) each.transact(() => append(each));
          tails = tails.with(id, tail + bytes.length);
          if (contentOf(store) !== contentOf(fresh)) differing.push(step);
      }
    }
    t.same(differing, []);
  });
}

t.test('small appends share a chunk, also with more streams than hints', async (t) => {
  const store = await KeyValueStore.open(null);
  const streams = 10_000;
  for (let tail = 0; tail < 3; tail += 1)
    for (let id = 0; id < streams; id += 1)
      store.transact(() => appendBytes(store, id, tail, Buffer.from([tail]), undefined));
  t.equal(store.size, streams);
  const [[, chunk] = []] = store.entries<Buffer>({ prefix: chunkPrefix(7) });
  t.same([...(chunk?.subarray(-3) ?? [])], [0, 1, 2]);
});
