/**
 * Reads a key-value store as it was at one moment, in key order, while commands continue to change it. The keys are a
 * frozen view of the index. The values are in a snapshot of the disk, unless they had not been written yet.
 */
import { fileValues } from '../../proto/buffer-owners.js';
import type { IndexEntry } from '../index/index-entry.js';
import type { KeyPage } from '../index/key-page.js';
import type { FrozenPages } from '../index/sorted-keys.js';
import type { CachedValue } from './decoded-values.js';
import { encoded } from './decoded-values.js';
import { encodeRecord } from './state-records.js';

export interface CopySource {
  readonly pages: FrozenPages;
  /** The values that `read` would get wrong. The copy takes the map over. */
  readonly kept: Map<string, CachedValue | undefined>;
  /** Reads a key of `pages` without caching it, which would evict the working set. */
  read(key: string, entry: IndexEntry): CachedValue;
  /** Whether `read` returns buffers that nothing else uses. */
  readonly ownsValues: boolean;
  close(): void;
}

export class StateCopy {
  readonly #source: CopySource;
  #page: KeyPage | undefined;
  #at = 0;
  #lastKey: string | undefined;

  constructor(source: CopySource) {
    this.#source = source;
  }

  /** A store without a disk must call it before it changes a key, with the value that the key has. */
  preserve(key: string, value: CachedValue | undefined): void {
    const { kept } = this.#source;
    const isCopied = this.#lastKey !== undefined && key <= this.#lastKey;
    if (!isCopied && !kept.has(key)) kept.set(key, value);
  }

  /** Undefined after the last record. */
  nextRecord(): Buffer | undefined {
    const source = this.#source;
    if (this.#at === (this.#page?.count ?? 0)) [this.#page, this.#at] = [source.pages.next(), 0];
    if (this.#page === undefined) return undefined;
    const key = (this.#lastKey = this.#page.keyAt(this.#at));
    const entry = this.#page.numberAt(this.#at++);
    const kept = source.kept.size === 0 ? undefined : source.kept.get(key);
    if (kept !== undefined) source.kept.delete(key);
    const value = encoded(kept ?? source.read(key, entry));
    const record = encodeRecord(key, value);
    if (kept === undefined && source.ownsValues && typeof value !== 'string')
      fileValues.release(value);
    return record;
  }

  close(): void {
    this.#source.pages.close();
    this.#source.close();
  }
}
