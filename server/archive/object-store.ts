/** The interface to a bucket. S3, a directory and the simulator's store implement it. */
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';

export interface StoredObject {
  readonly name: string;
  readonly size: number;
}

export interface ByteRange {
  readonly position: number;
  /** At least 1. */
  readonly length: number;
  /** Memory for the result, of at least `length` bytes. After a failure, the store may still write to it. */
  readonly into?: Buffer | undefined;
}

/**
 * Names are relative to `url` and use `/` as the separator. Every call has a timeout. A failed call
 * throws UNAVAILABLE and an aborted one CANCELLED; in both cases a write may still take effect.
 */
export interface ObjectStore {
  /** The canonical URL, which contains no credentials. */
  readonly url: string;
  /** Creates or replaces an object, atomically and durably. */
  put(name: string, parts: readonly Buffer[], signal?: AbortSignal): Promise<void>;
  /**
   * Undefined if the object does not exist. A range is cut at the end of the object. The caller must
   * verify the bytes.
   */
  get(name: string, range?: ByteRange, signal?: AbortSignal): Promise<Buffer | undefined>;
  /** All objects whose names start with `prefix`, sorted by name. A listing is not atomic. */
  list(prefix: string, signal?: AbortSignal): Promise<StoredObject[]>;
  /** Throws DATA_CORRUPT if `from` does not exist. */
  copy(from: string, to: string, signal?: AbortSignal): Promise<void>;
  /** Succeeds if the object does not exist. */
  delete(name: string, signal?: AbortSignal): Promise<void>;
  /** Set if deleted objects can remain as noncurrent versions. Resolves with whether the bucket has ever had versioning. */
  isVersioned?(signal?: AbortSignal): Promise<boolean>;
  /**
   * Set if the objects of a lineage are in a directory, which disappears with its mount. `put` and `copy` never
   * create that directory, so that nothing is written to an empty mount point.
   */
  readonly directories?: {
    /** Throws CONFIG_INVALID if a new archive here could be on the local disk in place of its volume. */
    checkMounted(dataDirectory: string, signal?: AbortSignal): Promise<void>;
    create(prefix: string, signal?: AbortSignal): Promise<void>;
    /** Throws UNAVAILABLE if the directory is missing. */
    check(prefix: string, signal?: AbortSignal): Promise<void>;
  };
  /** Releases connections. Use signals to abort calls in progress. */
  close(): void;
}

/** Sends no request. Throws CONFIG_INVALID. */
export type OpenStore = (url: string) => Promise<ObjectStore>;

export type StoreOperation = 'put' | 'get' | 'list' | 'copy' | 'delete';

export function storeFailure(operation: StoreOperation, url: string, reason: string): LogLogError {
  return new LogLogError('UNAVAILABLE', `cannot ${operation} ${url}: ${reason}`);
}

/** The store rejected the request, so it will fail until the configuration changes. */
export function storeRefusal(operation: StoreOperation, url: string, reason: string): LogLogError {
  return new StoreRefusal('UNAVAILABLE', storeFailure(operation, url, reason).message);
}

class StoreRefusal extends LogLogError {
  static {
    identifyAcrossCopies(this, 'StoreRefusal');
  }
}

export function isOutage(error: unknown): boolean {
  return (
    error instanceof LogLogError && error.code === 'UNAVAILABLE' && !(error instanceof StoreRefusal)
  );
}

export function missingObject({ url }: ObjectStore, name: string): LogLogError {
  return new LogLogError(
    'DATA_CORRUPT',
    `${url}/${name} is missing; check the archive with 'loglog verify ${url}'`,
  );
}

export function byName(left: StoredObject, right: StoredObject): number {
  return left.name < right.name ? -1 : Number(left.name > right.name);
}
