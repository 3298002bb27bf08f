/** Keys and values on a disk. */
import type { StateMetadata } from './state-store.js';
import type { StoreDamaged, StoreFailure } from '../failures.js';

/** Text is JSON. */
export type StoredValue = string | Buffer;

/** Undefined deletes the key. */
export type Change = readonly [key: string, value: StoredValue | undefined];

/** The content of a disk at one moment. */
export interface DiskSnapshot {
  read(key: string): StoredValue | undefined;
  /** No key before this one will be read any more. */
  passed(key: string): void;
  close(): void;
}

export interface StateDisk {
  /** The offset that was written last. */
  readonly applied: number;
  /** The metadata that was written last. */
  readonly metadata: StateMetadata;
  /** The approximate size of the keys and values that were written. */
  readonly bytes: number;
  /** Set once the disk has turned out not to hold what was written. Only `clear` and `close` may follow. */
  readonly damage: StoreDamaged | undefined;
  /** Set while the disk cannot be read, because it is recovering from a lack of space. The next write continues that. */
  readonly outage?: StoreFailure | undefined;
  /** From now on the disk may use a format that releases before 0.4.0 cannot open. */
  allowValueFiles?(): void;
  keys(): Iterable<string>;
  /** At once, so that `apply` need not wait. Throws StoreDamaged. */
  read(key: string): StoredValue | undefined;
  /** It may or may not include a write that is in progress. */
  snapshot(): DiskSnapshot;
  /** All or nothing. After it has found the disk full, it may be called again with these and later changes. */
  write(changes: readonly Change[], applied: number, metadata: StateMetadata): Promise<void>;
  /** Removes everything. */
  clear(): Promise<void>;
  close(): Promise<void>;
}
