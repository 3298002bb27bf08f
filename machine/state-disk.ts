/** Keys and values on a disk. */
import type { StateMetadata } from './state-store.js';

/** Text is JSON. */
export type StoredValue = string | Buffer;

/** The content of a disk at one moment. */
export interface DiskSnapshot {
  read(key: string): StoredValue | undefined;
  close(): void;
}

export interface StateDisk {
  /** The offset that was written last. */
  readonly applied: number;
  /** The metadata that was written last. */
  readonly metadata: StateMetadata;
  /** Many at a time: a promise for each would take longer than all else when a state is opened. */
  keys(): AsyncIterable<readonly string[]>;
  /** At once, so that `apply` need not wait. */
  read(key: string): StoredValue | undefined;
  /** It may or may not include a write that is in progress. */
  snapshot(): DiskSnapshot;
  /** All or nothing. Undefined deletes a key. */
  write(
    changes: readonly (readonly [key: string, value: StoredValue | undefined])[],
    applied: number,
    metadata: StateMetadata,
  ): Promise<void>;
  /** Removes everything. */
  clear(): Promise<void>;
  close(): Promise<void>;
}
