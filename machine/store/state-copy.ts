/** Reads a key-value store as it was at one moment, in key order, while commands continue to change it. */
import { fileValues } from '../../proto/buffer-owners.js';
import type { CachedValue } from './decoded-values.js';
import { encoded } from './decoded-values.js';
import { lesser, SortedKeys } from './sorted-keys.js';
import type { DiskSnapshot, StoredValue } from './state-disk.js';
import { encodeRecord } from './state-records.js';

export interface CopySource {
  /** The current keys. */
  readonly keys: Pick<SortedKeys, 'has' | 'next'>;
  /** The disk when the copy began. The copy closes it. */
  readonly snapshot: DiskSnapshot | undefined;
  /** Keys whose values had not been written when the copy began. */
  readonly unwritten: ReadonlySet<string>;
  /** The current value, from memory or from the disk. */
  current(key: string): CachedValue | undefined;
  /** The current value if it is in memory. */
  peek(key: string): CachedValue | undefined;
  /** Reads an existing key from the snapshot, or else from the disk, without caching it. */
  read(key: string, snapshot: DiskSnapshot | undefined): StoredValue;
}

/** Stands for a value in the disk snapshot, so that deleting much data during a copy needs no memory. */
const inSnapshot: unique symbol = Symbol.for('@loglog/loglog in snapshot');

export class StateCopy {
  readonly #source: CopySource;
  /** Keys from here on are still to be copied. */
  #from = '';
  /** The original values of keys that have changed since the copy began. Undefined: the key did not exist. */
  readonly #before = new Map<string, CachedValue | typeof inSnapshot | undefined>();
  readonly #changed = new SortedKeys();

  constructor(source: CopySource) {
    this.#source = source;
  }

  /** Must be called before a key is set or deleted. */
  preserve(key: string): void {
    if (key < this.#from || this.#before.has(key)) return;
    const { keys, snapshot, unwritten } = this.#source;
    const isWritten = snapshot !== undefined && !unwritten.has(key) && keys.has(key);
    this.#before.set(key, isWritten ? inSnapshot : this.#source.current(key));
    this.#changed.add(key);
  }

  /** Undefined after the last record. */
  nextRecord(): Buffer | undefined {
    const source = this.#source;
    const before = this.#before;
    for (;;) {
      const key = lesser(source.keys.next(this.#from), this.#changed.next(this.#from));
      if (key === undefined) return undefined;
      // A scan does not fill the cache: it would evict the working set.
      const kept = before.has(key) ? before.get(key) : source.peek(key);
      const isOnDisk = kept === inSnapshot || (kept === undefined && !before.has(key));
      const snapshot = kept === inSnapshot ? source.snapshot : undefined;
      const value = isOnDisk ? source.read(key, snapshot) : kept;
      this.#from = `${key}\0`;
      before.delete(key);
      source.snapshot?.passed(key);
      if (value === undefined) continue;
      const record = encodeRecord(key, encoded(value));
      if (isOnDisk && value instanceof Uint8Array) fileValues.release(value);
      return record;
    }
  }

  close(): void {
    this.#source.snapshot?.close();
  }
}
