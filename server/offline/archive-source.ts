/** Every request of `restore` and `verify` to an object store. Throttling and short outages must not fail them. */
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { ByteRange, ObjectStore, OpenStore, StoredObject } from '../archive/object-store.js';
import { isOutage } from '../archive/object-store.js';
import type { OfflineEnvironment } from './offline-log.js';

const retryDelaysMs = [1000, 2000, 4000, 8000, 16_000] as const;

export interface ArchiveSource {
  readonly store: ObjectStore;
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  readonly onRetry?: (error: LogLogError, delayMs: number) => void;
}

export interface SourceEnvironment extends OfflineEnvironment, Omit<ArchiveSource, 'store'> {
  readonly openStore: OpenStore;
}

/** Closes the store when `work` ends. */
export async function withArchive<T>(
  environment: SourceEnvironment,
  url: string,
  work: (source: ArchiveSource) => Promise<T>,
): Promise<T> {
  const store = await environment.openStore(url);
  try {
    return await work({ ...environment, store });
  } finally {
    store.close();
  }
}

export function listObjects(source: ArchiveSource, prefix: string): Promise<StoredObject[]> {
  return retrying(source, () => source.store.list(prefix, source.signal));
}

export function getObject(
  source: ArchiveSource,
  name: string,
  range: ByteRange | undefined,
): Promise<Buffer | undefined> {
  return retrying(source, () => source.store.get(name, range, source.signal));
}

/** Throws UNAVAILABLE after a long outage, and CONFIG_INVALID for a refusal, as `serve --check` does. */
async function retrying<T>(source: ArchiveSource, request: () => Promise<T>): Promise<T> {
  for (let attempt = 0; ; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code !== 'UNAVAILABLE') throw error;
      if (!isOutage(error))
        throw new LogLogError('CONFIG_INVALID', error.message, { cause: error });
      const delayMs = retryDelaysMs[attempt];
      if (delayMs === undefined) throw error;
      source.onRetry?.(error, delayMs);
      await pause(source, delayMs);
    }
  }
}

/** Ends early if the signal is aborted. */
function pause({ clock, signal }: ArchiveSource, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      timer.cancel();
      signal?.removeEventListener('abort', finish);
      resolve();
    };
    const timer = clock.after(delayMs, finish);
    signal?.addEventListener('abort', finish);
  });
}
