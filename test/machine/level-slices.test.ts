/** A scan of a store leaves no slices in classic-level's iterators, which only a major garbage collection would free. */
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import type { Test } from 'tap';
import t from 'tap';
import type { Database } from '../../machine/level/level-database.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { temporaryDirectory } from '../support/temporary.js';

const { signal } = new AbortController();

interface Watched {
  isOpen: boolean;
  /** The number of entries that each read has returned. */
  readonly reads: number[];
}

/** Records the iterators of all databases, and counts the batches that were written beside an open one. */
function watchIterators(t: Test) {
  const prototype: Database = ClassicLevel.prototype;
  const seen = { iterators: [] as Watched[], batchesBesideIterator: 0 };
  const ofDatabase = new Map<Database, Watched[]>();
  const iterator = Reflect.get(prototype, 'iterator');
  const batch = Reflect.get(prototype, 'batch');
  t.capture(prototype, 'iterator', function (this: Database, ...args: unknown[]) {
    const opened = Reflect.apply(iterator, this, args) as ReturnType<Database['iterator']>;
    const watched: Watched = { isOpen: true, reads: [] };
    const [nextv, close] = [opened.nextv.bind(opened), opened.close.bind(opened)];
    seen.iterators.push(watched);
    ofDatabase.set(this, [...(ofDatabase.get(this) ?? []), watched]);
    return Object.assign(opened, {
      async nextv(size: number) {
        const slice = await nextv(size);
        watched.reads.push(slice.length);
        return slice;
      },
      close: () => close().then(() => void (watched.isOpen = false)),
    });
  } as never);
  t.capture(prototype, 'batch', function (this: Database, ...args: unknown[]) {
    if (ofDatabase.get(this)?.some(({ isOpen }) => isOpen)) seen.batchesBesideIterator += 1;
    return Reflect.apply(batch, this, args) as unknown;
  } as never);
  return seen;
}

async function change(store: KeyValueStore, keys: readonly string[], value: string): Promise<void> {
  store.transact(() => keys.forEach((key) => store.set(key, value)));
  await store.advance(store.applied + 1);
  await store.flush();
}

const keys = Array.from({ length: 10_000 }, (_, at) => `key/${at}`);

async function filledStore(t: Test): Promise<KeyValueStore> {
  const directory = join(await temporaryDirectory(t, () => store.close()), 'store');
  const store: KeyValueStore = await KeyValueStore.open(await LevelDisk.open(directory, 'owner'));
  await change(store, keys, 'first');
  return store;
}

const scans: Record<string, (store: KeyValueStore) => Promise<unknown>> = {
  rewrite: (store) => store.rewrite(signal),
  async snapshot(store) {
    let count = 0;
    for (const _ of store.copy()) if (count++ % 100 === 0) await nextTurn();
  },
};

for (const [name, scan] of Object.entries(scans)) {
  t.test(`the iterators of a ${name} end small, and before every write`, async (t) => {
    const store = await filledStore(t);
    const seen = watchIterators(t);
    const state = { isOver: false };
    const scanning = scan(store).finally(() => (state.isOver = true));
    while (!state.isOver) await change(store, ['key/5000'], `value ${store.applied}`);
    await scanning;
    await change(store, ['key/5000'], 'last');
    t.ok(seen.iterators.some(({ reads }) => reads.some((count) => count > 100)));
    t.equal(seen.batchesBesideIterator, 0);
    const large = seen.iterators.filter(({ reads }) => (reads.at(-1) ?? 0) > 1);
    t.same(large, []);
  });
}

t.test('without writes, the slices of a rewrite share an iterator', async (t) => {
  const store = await filledStore(t);
  const seen = watchIterators(t);
  await store.rewrite(signal);
  t.equal(seen.iterators.filter(({ reads }) => reads.some((count) => count > 100)).length, 1);
  t.ok(keys.every((key) => store.get(key) === 'first'));
});
