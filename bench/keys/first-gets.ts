/** Times reads that no cache can answer. */
import { repeat } from '../driving.js';

/** Each takes the number of a key. */
export type Store = Record<'get' | 'set', (key: number) => Promise<unknown>>;

/** Calls `call` once for each of the first `keyCount` keys. */
export async function forEachKey(call: Store['get'], keyCount: number): Promise<void> {
  let next = 0;
  await repeat(keyCount, 256, async () => void (await call(next++)));
}

/** Writes the keys, and then reads each at most once, for up to `turnMs`. Returns the reads per second. */
export async function firstGetRate(
  store: Store,
  keyCount: number,
  concurrency: number,
  turnMs: number,
): Promise<number> {
  await forEachKey(store.set, keyCount);
  const startMs = performance.now();
  let count = 0;
  const loop = async (): Promise<void> => {
    while (count < keyCount && performance.now() < startMs + turnMs) await store.get(count++);
  };
  await Promise.all(Array.from({ length: concurrency }, loop));
  return (1000 * count) / (performance.now() - startMs);
}
