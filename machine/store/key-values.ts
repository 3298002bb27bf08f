/** The interface through which a machine reads and changes its key-value state. */
import { assert } from '../../proto/errors.js';
import type { OrderedKeys } from '../index/key-index.js';
import type { CachedValue, DecodedJson } from './decoded-values.js';
import type { KeyRange, Value } from './store-values.js';

/** Options of `store.entries`, which select a range of keys. By default, it returns all keys. */
export interface Entries extends KeyRange {
  /** Only keys with this prefix. */
  readonly prefix?: string | undefined;
  /** Iterates from the last key to the first. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of entries; unlimited by default. */
  readonly limit?: number | undefined;
}

/** The default state of a machine: an ordered key-value store. Only `apply` and `migrate` can change it. */
export interface KeyValues {
  /** Returns the value, or undefined if the key does not exist. `Kind` is not checked at run time. */
  get<Kind extends Value = Value>(key: string): Kind | undefined;
  /** Returns whether the key exists. */
  has(key: string): boolean;
  /** The number of keys. */
  readonly size: number;
  /** Stores bytes or a JSON value. Only `apply` and `migrate` may call it. */
  set(key: string, value: Value): void;
  /** Deletes the key if it exists. Only `apply` and `migrate` may call it. */
  delete(key: string): void;
  /** Iterates in key order, as defined by JavaScript's `<`. The store may be changed during the iteration. */
  entries<Kind extends Value = Value>(range?: Entries): IterableIterator<[string, Kind]>;
}

/** Access without copies and key checks, for the state machines of this package. Keys must be well-formed text. */
export interface RawKeyValues extends KeyValues {
  firstKey(prefix: string): string | undefined;
  keyBefore(key: string): string | undefined;
  /** The stored bytes themselves. The caller must not modify them. */
  borrow(key: string): Buffer | undefined;
  /** The value in the form that it has in memory. */
  cached(key: string): CachedValue | undefined;
  /** A JSON object that is parsed once and then shared. The caller must not modify it. */
  shared<Kind extends object>(key: string): DecodedJson<Kind> | undefined;
  /** Stores the value itself. The caller must not modify it afterwards. */
  adopt(key: string, value: CachedValue): void;
  /** Like `adopt`, but returns the previous value. Undefined deletes the key. */
  swap(key: string, value: CachedValue | undefined): CachedValue | undefined;
  /** The keys, without their values. */
  readonly index: Pick<OrderedKeys, 'next' | 'previous' | 'count' | 'slice'>;
}

export function rawOf(store: KeyValues): RawKeyValues {
  assert('adopt' in store, 'the store offers raw access');
  return store as RawKeyValues;
}
