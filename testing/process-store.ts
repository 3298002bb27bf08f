/** A shared object store as one process sees it: no reply arrives while it is paused, or after it has ended. */
import type { ObjectStore } from '../server/archive/object-store.js';
import type { ProcessClock } from './process-clock.js';

export function processStore(store: ObjectStore, clock: ProcessClock): ObjectStore {
  const deliver = async <T>(reply: Promise<T>): Promise<T> => {
    try {
      return await reply;
    } finally {
      await new Promise<void>((resolve) => clock.soon(resolve));
    }
  };
  return {
    url: store.url,
    put: (...request) => deliver(store.put(...request)),
    get: (...request) => deliver(store.get(...request)),
    list: (...request) => deliver(store.list(...request)),
    copy: (...request) => deliver(store.copy(...request)),
    delete: (...request) => deliver(store.delete(...request)),
    close: () => undefined,
  };
}
