/**
 * The one index of a store and its disk. The store is ahead of the disk, so the index has two views:
 *
 * - The store's keys are `keys`. It changes them with `add` and `delete`.
 * - The disk's keys are those with an entry. It changes them with `record`, when it writes a batch.
 *
 * The disk saves only the sum of the checksums. That reveals changed, missing and outdated values alike.
 */
import type { IndexEntry } from './index-entry.js';
import { absent, bytesIn, checksumIn } from './index-entry.js';
import type { KeyPage } from './key-page.js';
import type { FrozenPages } from './sorted-keys.js';
import { SortedKeys } from './sorted-keys.js';

export type OrderedKeys = Pick<
  SortedKeys,
  'size' | 'has' | 'next' | 'previous' | 'count' | 'slice' | 'every' | 'freeze'
>;

/** The disk's view at one moment: the pages without their `absent` entries, and `removed`. */
export interface IndexImage {
  readonly pages: FrozenPages;
  readonly removed: ReadonlyMap<string, IndexEntry>;
}

export class KeyIndex {
  /** The sum of the checksums on disk, modulo 2^32. */
  sum = 0;
  /** The approximate size of the keys and values on disk. */
  bytes = 0;
  readonly #keys: SortedKeys;
  /** The entries of keys that the disk has, and the store has deleted. */
  readonly #removed = new Map<string, IndexEntry>();

  /** Takes over the pages of an image. */
  constructor(pages: KeyPage[] = []) {
    const unwritten: string[] = [];
    for (const page of pages) {
      for (let at = 0; at < page.count; at += 1) {
        const entry = page.numberAt(at);
        if (entry === absent) unwritten.push(page.keyAt(at));
        else this.#account(absent, entry);
      }
    }
    this.#keys = new SortedKeys(pages);
    for (const key of unwritten) this.#keys.delete(key);
  }

  get keys(): OrderedKeys {
    return this.#keys;
  }

  /** Whether both views are empty. */
  get isEmpty(): boolean {
    return this.#keys.size === 0 && this.#removed.size === 0;
  }

  /** Returns whether the store lacked the key. */
  add(key: string): boolean {
    if (this.#keys.has(key)) return false;
    const entry = this.#removed.size === 0 ? undefined : this.#removed.get(key);
    if (entry !== undefined) this.#removed.delete(key);
    this.#keys.set(key, entry ?? absent);
    return true;
  }

  delete(key: string): void {
    const entry = this.#keys.delete(key) ?? absent;
    if (entry !== absent) this.#removed.set(key, entry);
  }

  entryOf(key: string): IndexEntry {
    return this.#keys.numberOf(key) ?? this.#removed.get(key) ?? absent;
  }

  /** Changes only the disk's view, because the store may have changed the key again. */
  record(key: string, entry: IndexEntry): void {
    this.#account(this.entryOf(key), entry);
    if (this.#keys.has(key)) this.#keys.set(key, entry);
    else if (entry === absent) this.#removed.delete(key);
    else this.#removed.set(key, entry);
  }

  /** Changes both views, while a store is being opened. */
  load(key: string, entry: IndexEntry): void {
    this.#account(this.#keys.numberOf(key) ?? absent, entry);
    if (entry === absent) this.#keys.delete(key);
    else this.#keys.set(key, entry);
  }

  /** The caller closes its pages. */
  image(): IndexImage {
    return { pages: this.#keys.freeze(), removed: new Map(this.#removed) };
  }

  #account(before: IndexEntry, after: IndexEntry): void {
    this.sum = (this.sum + checksumIn(after) - checksumIn(before)) >>> 0;
    this.bytes += bytesIn(after) - bytesIn(before);
  }
}
