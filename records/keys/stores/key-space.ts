/**
 * Maps the names that a library uses to keys below one prefix. Remote clients often choose these names, so every string
 * has a valid key of its own, and no name reaches a key below a longer prefix that ends with a slash.
 */
import { createHash } from 'node:crypto';
import type { Value } from '../../../machine/store/store-values.js';
import { LogLogError } from '../../../proto/errors.js';
import type { KeyEntry, KeyOptions, Keys } from '../keys.js';
import { msMax } from '../../core/limits.js';

/** Limits a prefix, and a name before it is hashed. A key has a prefix and up to two names, so it fits `nameBytesMax`. */
export const partBytesMax = 256;

/** Limits the concurrent calls of one bulk operation, which share a commit. */
const batchCallsMax = 500;

const hashMark = '#';

/** It has `name` only if the key is a hash. */
interface Stored<Kind> {
  readonly name?: string;
  readonly value: Kind;
}

export class KeySpace {
  readonly keys: Keys;
  readonly prefix: string;

  constructor(keys: Keys, prefix: string) {
    this.keys = keys;
    this.prefix = prefix;
  }

  child(name: string): KeySpace {
    return new KeySpace(this.keys, `${this.keyOf(name)}/`);
  }

  keyOf(name: string): string {
    return this.prefix + partOf(name);
  }

  async get<Kind>(name: string): Promise<Omit<KeyEntry<Kind>, 'key'> | undefined> {
    const found = await this.keys.get<Stored<Kind>>(this.keyOf(name));
    return found && { value: found.value.value, version: found.version, ttlMs: found.ttlMs };
  }

  /** Resolves with false if `expect` does not hold. */
  async set(
    name: string,
    value: unknown,
    options: Pick<KeyOptions, 'ttlMs' | 'expect'>,
  ): Promise<boolean> {
    const part = partOf(name);
    const stored = part.startsWith(hashMark) ? { name, value } : { value };
    try {
      await this.keys.set(this.prefix + part, stored as Value, options);
      return true;
    } catch (error) {
      if (error instanceof LogLogError && error.code === 'CONDITION_FAILED') return false;
      throw error;
    }
  }

  delete(name: string): Promise<boolean> {
    return this.keys.delete(this.keyOf(name));
  }

  /** Yields the names and values that `set` has stored. */
  async *entries<Kind>(): AsyncGenerator<[string, Kind], void> {
    for await (const { key, value: stored } of this.#list<Stored<Kind>>())
      yield [stored.name ?? decodeURIComponent(key.slice(this.prefix.length)), stored.value];
  }

  /** It is not atomic: a key that is written meanwhile may remain. */
  async clear(): Promise<void> {
    const batch: string[] = [];
    const flush = (): Promise<unknown> =>
      Promise.all(batch.splice(0).map((key) => this.keys.delete(key)));
    for await (const { key } of this.#list()) if (batch.push(key) === batchCallsMax) await flush();
    await flush();
  }

  /** Omits the keys of children, and of stores with a longer prefix. */
  async *#list<Kind>(): AsyncGenerator<KeyEntry<Kind>, void> {
    for await (const entry of this.keys.list<Kind>(this.prefix))
      if (!entry.key.includes('/', this.prefix.length)) yield entry;
  }
}

/** An untyped key generator can return a number or undefined, which Redis clients also convert to a string. */
function partOf(name: unknown): string {
  const text = String(name);
  const escaped = text.replaceAll(/[%/#]/g, encodeURIComponent);
  if (text.isWellFormed() && Buffer.byteLength(escaped) <= partBytesMax) return escaped;
  // UTF-8 would give all lone surrogates the same encoding.
  return hashMark + createHash('sha256').update(text, 'utf16le').digest('base64url');
}

/** The nearest TTL that `keys` accepts. */
export function clampTtlMs(ttlMs: number): number {
  return Math.min(Math.max(Math.ceil(ttlMs), 1), msMax);
}

export async function mapInBatches<Item, Result>(
  items: readonly Item[],
  call: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let start = 0; start < items.length; start += batchCallsMax)
    results.push(...(await Promise.all(items.slice(start, start + batchCallsMax).map(call))));
  return results;
}
