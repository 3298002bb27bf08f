/** Tests every operation that archiving needs, on two temporary objects. */
import type { RandomSource } from '../../common/clock.js';
import type { ObjectStore } from './object-store.js';
import { storeFailure } from './object-store.js';

/** Throws UNAVAILABLE for the first operation that fails. */
export async function checkAccess(store: ObjectStore, random: RandomSource): Promise<void> {
  const name = `check-${random.bytes(8).toString('hex')}`;
  const copy = `${name}-copy`;
  const content = random.bytes(16);
  const remove = (): Promise<unknown> => Promise.all([store.delete(name), store.delete(copy)]);
  // Listing comes first, because some stores create a missing bucket on the first upload.
  await store.list(name);
  await store.put(name, [content]);
  try {
    await store.copy(name, copy);
    const read = await store.get(copy, { position: 4, length: 8 });
    if (read?.equals(content.subarray(4, 12)) !== true || (await store.list(name)).length !== 2) {
      const reason = 'the store did not return what was written; use a strongly consistent store';
      throw storeFailure('get', `${store.url}/${copy}`, reason);
    }
  } catch (error) {
    await remove().catch(() => undefined);
    throw error;
  }
  await remove();
}
