/** The objects of one lineage in one store, as a running node accesses them. */
import { LogLogError } from '../../proto/errors.js';
import type { ArchiveState } from '../log/archive-state.js';
import { decodeBase } from '../log/base.js';
import type { LogState } from '../log/log-state.js';
import { ObjectNames } from './object-names.js';
import type { ByteRange, ObjectStore, OpenStore } from './object-store.js';
import { missingObject } from './object-store.js';

/** A download may be corrupted in transit, while the object is intact. */
export const downloadAttemptsMax = 3;

/** Small requests that one task has in flight. */
const requestsMax = 8;

export type BucketAddress = Pick<ArchiveState, 'url' | 'lineage'>;

export interface Bucket {
  readonly store: ObjectStore;
  readonly names: ObjectNames;
  /** Aborts every request made through this value. */
  readonly signal: AbortSignal;
}

/** Opens each URL once. */
export class Buckets {
  readonly #openStore: OpenStore;
  readonly #clusterId: string;
  readonly #stores = new Map<string, ObjectStore>();

  constructor(openStore: OpenStore, clusterId: string) {
    this.#openStore = openStore;
    this.#clusterId = clusterId;
  }

  /** Throws CONFIG_INVALID. */
  async open({ url, lineage }: BucketAddress, signal: AbortSignal): Promise<Bucket> {
    const opened = this.#stores.get(url) ?? (await this.#openStore(url));
    // Of two concurrent calls the first wins. An unused store holds no connection.
    const store = this.#stores.get(url) ?? opened;
    this.#stores.set(url, store);
    return { store, names: new ObjectNames({ clusterId: this.#clusterId, lineage }), signal };
  }

  close(): void {
    for (const store of this.#stores.values()) store.close();
  }
}

/** Throws DATA_CORRUPT if the object is missing. */
export async function download(
  { store, signal }: Bucket,
  name: string,
  range?: ByteRange,
): Promise<Buffer> {
  const bytes = await store.get(name, range, signal);
  if (bytes === undefined) throw missingObject(store, name);
  return bytes;
}

export function downloadBase(
  bucket: Bucket,
  offset: number,
): Promise<{ readonly bytes: Buffer; readonly state: LogState }> {
  const name = bucket.names.base(offset);
  const source = `${bucket.store.url}/${name}`;
  return retryIfCorrupt(async () => {
    const bytes = await download(bucket, name);
    const state = decodeBase(bytes, source);
    if (state.endOffset === offset) return { bytes, state };
    throw new LogLogError('DATA_CORRUPT', `${source} is the base of offset ${state.endOffset}`);
  });
}

export async function retryIfCorrupt<T>(downloadAndVerify: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await downloadAndVerify();
    } catch (error) {
      const isCorrupt = error instanceof LogLogError && error.code === 'DATA_CORRUPT';
      if (!isCorrupt || attempt === downloadAttemptsMax) throw error;
    }
  }
}

/** Keeps the order. After a failure no further item is started, and those in progress are awaited. */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const queue = items.entries();
  const failures: unknown[] = [];
  const runWorker = async (): Promise<void> => {
    for (const [i, item] of queue) {
      if (failures.length > 0) return;
      results[i] = await work(item);
    }
  };
  await Promise.all(
    Array.from({ length: requestsMax }, () =>
      runWorker().catch((error: unknown) => failures.push(error)),
    ),
  );
  if (failures.length > 0) throw failures[0];
  return results;
}

/** Adds the location to an error of `corrupt`, which would otherwise suggest a local file. */
export function inArchive({ store, names }: Bucket, { code, message }: LogLogError): LogLogError {
  const remedy = `check the archive with 'loglog verify ${store.url}'`;
  return new LogLogError(code, `${store.url}/${names.prefix}log/${message}; ${remedy}`);
}
