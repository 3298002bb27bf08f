/** A storage adapter with the contract of Keyv 5, in which a TTL is relative. Keyv 6 wraps such adapters itself. */
import { EventEmitter } from 'node:events';
import { types } from 'node:util';
import type { KeySpace } from './key-space.js';
import { clampTtlMs, mapInBatches } from './key-space.js';

/** Keyv passes a string by default, but a custom serializer can return bytes. */
type Encoded = { readonly json: unknown } | { readonly base64: string };

interface KeyvEntry {
  readonly key: string;
  readonly value: unknown;
  readonly ttl?: number | undefined;
}

/** Keyv 6 does not accept the `Function[]` that older versions of @types/node declare for these methods. */
export type TypedListeners = Record<
  'listeners' | 'rawListeners',
  (event: string | symbol) => ((...args: unknown[]) => void)[]
>;

/** It has no `disconnect`, because the application owns the LogLog instance. */
export class KeyvStore extends EventEmitter {
  /** Keyv sets it. */
  namespace: string | undefined = undefined;
  /** Keyv 5 offers `iterator` only for a fixed list of dialects. */
  readonly opts: Record<string, unknown> = { dialect: 'etcd' };
  readonly #root: KeySpace;
  #isKeyv6 = false;

  constructor(root: KeySpace) {
    super();
    this.#root = root;
    // The versions expect different results from `deleteMany`, and only Keyv 6 reads this property.
    Object.defineProperty(this, 'capabilities', { get: () => void (this.#isKeyv6 = true) });
  }

  get #space(): KeySpace {
    return this.#root.child(this.namespace ?? '');
  }

  async get<Kind = unknown>(key: string): Promise<Kind | undefined> {
    const found = await this.#space.get<Encoded>(key);
    return found && decode<Kind>(found.value);
  }

  getMany<Kind = unknown>(keys: readonly string[]): Promise<(Kind | undefined)[]> {
    return mapInBatches(keys, (key) => this.get<Kind>(key));
  }

  async has(key: string): Promise<boolean> {
    return (await this.#space.get(key)) !== undefined;
  }

  hasMany(keys: readonly string[]): Promise<boolean[]> {
    return mapInBatches(keys, (key) => this.has(key));
  }

  /** As in Keyv, a TTL of 0 never expires, and a negative one has expired. */
  async set(key: string, value: unknown, ttlMs = 0): Promise<boolean> {
    if (ttlMs < 0) await this.delete(key);
    else await this.#space.set(key, encode(value), ttlMs ? { ttlMs: clampTtlMs(ttlMs) } : {});
    return true;
  }

  /** Resolves with true for each entry. Keyv 5 declares no result, but returns it to its caller. */
  async setMany<Results = boolean[]>(entries: readonly KeyvEntry[]): Promise<Results> {
    const set = ({ key, value, ttl }: KeyvEntry): Promise<boolean> => this.set(key, value, ttl);
    return (await mapInBatches(entries, set)) as Results;
  }

  delete(key: string): Promise<boolean> {
    return this.#space.delete(key);
  }

  /** Resolves with whether each key existed for Keyv 6, and with whether any did for Keyv 5. */
  async deleteMany<Result = boolean | boolean[]>(keys: readonly string[]): Promise<Result> {
    const existed = await mapInBatches(keys, (key) => this.delete(key));
    return (this.#isKeyv6 ? existed : existed.includes(true)) as Result;
  }

  clear(): Promise<void> {
    return this.#space.clear();
  }

  async *iterator<Kind = unknown>(): AsyncGenerator<[string, Awaited<Kind>], void> {
    for await (const [key, value] of this.#space.entries<Encoded>())
      yield [key, decode<Awaited<Kind>>(value)];
  }
}

function encode(value: unknown): Encoded {
  return types.isUint8Array(value)
    ? { base64: Buffer.from(value).toString('base64') }
    : { json: value };
}

function decode<Kind>(encoded: Encoded): Kind {
  return ('base64' in encoded ? Buffer.from(encoded.base64, 'base64') : encoded.json) as Kind;
}
