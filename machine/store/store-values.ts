/** The canonical form of keys and values, which is the same in memory, on disk and in a snapshot. */
import { types } from 'node:util';
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { CachedValue } from './decoded-values.js';
import { encoded, HeapBytes } from './decoded-values.js';

/** A JSON value, or bytes. Values are copied, so modifying one does not change the store. */
export type Value = string | number | boolean | null | Uint8Array | readonly unknown[] | object;

/** `lossless` rejects a value that JSON would store only in part. `finite` also rejects what it would store as null. */
export type ValueChecks = 'none' | 'lossless' | 'finite';

export interface KeyRange {
  /** The inclusive lower bound of the keys. */
  readonly from?: string | undefined;
  /** The exclusive upper bound of the keys. */
  readonly to?: string | undefined;
}

/**
 * The key as well-formed text, which UTF-8 can encode. Undefined for symbols and objects, whose text may depend on the host: a Date
 * prints its time zone.
 */
export function canonicalKey(key: unknown): string | undefined {
  if (typeof key === 'string') return key.toWellFormed();
  if (Buffer.isBuffer(key)) return key.toString();
  return typeof key === 'symbol' || Object(key) === key ? undefined : String(key);
}

/** Throws INVALID_ARGUMENT for a key without a canonical form. */
export function checkedKey(key: unknown): string {
  const canonical = canonicalKey(key);
  if (canonical !== undefined) return canonical;
  throw new LogLogError('INVALID_ARGUMENT', `a key must be a string, got ${shown(key)}`);
}

/** Intersects a range with the keys that have a prefix. `from` is inclusive; `to` is exclusive, or undefined for no limit. */
export function boundsOf(
  range: KeyRange,
  givenPrefix?: string,
): { from: string; to: string | undefined } {
  const prefix = checkedKey(givenPrefix ?? '');
  const first = checkedKey(range.from ?? '');
  const from = first > prefix ? first : prefix;
  const to = lesser(endOf(prefix), range.to === undefined ? undefined : checkedKey(range.to));
  return { from, to };
}

/** The lesser of two keys, or the one that is defined. */
function lesser(one: string | undefined, other: string | undefined): string | undefined {
  if (one === undefined || other === undefined) return one ?? other;
  return one < other ? one : other;
}

/** The smallest string that sorts after every key with the prefix; undefined if there is none. */
function endOf(prefix: string): string | undefined {
  for (let last = prefix.length - 1; last >= 0; last -= 1) {
    const unit = prefix.charCodeAt(last);
    if (unit < 0xffff) return prefix.slice(0, last) + String.fromCharCode(unit + 1);
  }
  return undefined;
}

/** Copies a value: JSON as text, and bytes to the JavaScript heap if there are at most `heapBytesMax`. */
export function storedOf(key: string, value: Value, heapBytesMax: number): CachedValue {
  if (types.isUint8Array(value))
    return value.length <= heapBytesMax ? new HeapBytes(value) : ownedCopy(value);
  const text = JSON.stringify(value) as string | undefined;
  if (text !== undefined) return text;
  throw new LogLogError('INVALID_ARGUMENT', `value of ${shown(key)} is neither JSON nor bytes`);
}

export function valueOf(cached: CachedValue): Value {
  if (cached instanceof HeapBytes) return cached.encode();
  const stored = encoded(cached);
  return typeof stored === 'string' ? (JSON.parse(stored) as Value) : Buffer.from(stored);
}
