/** A storage adapter with the contract of Keyv 5, in which a TTL is relative. Keyv 6 wraps such adapters itself. */
import { EventEmitter } from 'node:events';
import { types } from 'node:util';
import { LogLogError } from '../../../proto/errors.js';
import type { KeySpace } from './key-space.js';
import { clampTtlMs, jsonBytes, storableCopy } from './key-space.js';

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
  /** Keyv 5 offers `iterator` only for a fixed list of dialects. */
  readonly opts: Record<string, unknown> = { dialect: 'etcd' };
  readonly #root: KeySpace;
  #namespace: string | undefined;
  #isKeyv6 = false;
  /** Whether a Keyv instance already depends on the namespace. */
  #isInUse = false;
  /** True from the moment that a new Keyv instance subscribes to errors until it has assigned its namespace, if any. */
  #isAttaching = false;

  constructor(root: KeySpace) {
    super();
    this.#root = root;
    // The versions expect different results from `deleteMany`. Only Keyv 6 reads this property, once for each instance.
    const noteKeyv6 = (): undefined => {
      this.#isInUse ||= this.#isKeyv6;
      this.#isKeyv6 = true;
    };
    Object.defineProperty(this, 'capabilities', { get: noteKeyv6 });
    this.on('newListener', (event: unknown, listener: unknown) => {
      // Keyv's listener forwards the error, unlike the usual listener of an application.
      if (event !== 'error' || !String(listener).includes('.emit(')) return;
      this.#isAttaching = true;
      queueMicrotask(() => (this.#isAttaching = false));
    });
  }

  get namespace(): string | undefined {
    return this.#namespace;
  }

  /**
   * Keyv sets it. A call such as `clear` does not say which instance has made it, so a store cannot serve two namespaces.
   * A second instance with another namespace is refused, but an assignment to `keyv.namespace` is not.
   */
  set namespace(namespace: string | undefined) {
    const isAttaching = this.#isAttaching;
    this.#isAttaching = false;
    if (isAttaching && this.#isInUse && (namespace ?? '') !== (this.#namespace ?? '')) {
      const message = `this store belongs to a Keyv instance with ${describe(this.#namespace)}, so it cannot serve one with ${describe(namespace)}; call createKeyvStore once for each instance`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    this.#isInUse ||= isAttaching;
    this.#namespace = namespace;
  }

  get #space(): KeySpace {
    return this.#root.child(this.#namespace ?? '');
  }

  async get<Kind = unknown>(key: string): Promise<Kind | undefined> {
    const space = this.#space;
    return space.order.single(key, () => read<Kind>(space, key));
  }

  async getMany<Kind = unknown>(keys: readonly string[]): Promise<(Kind | undefined)[]> {
    const space = this.#space;
    return space.each(keys, (key) => read<Kind>(space, key));
  }

  async has(key: string): Promise<boolean> {
    const space = this.#space;
    return space.order.single(key, () => exists(space, key));
  }

  async hasMany(keys: readonly string[]): Promise<boolean[]> {
    const space = this.#space;
    return space.each(keys, (key) => exists(space, key));
  }

  /** As in Keyv, a TTL of 0 never expires, and a negative one has expired. */
  async set(key: string, value: unknown, ttlMs = 0): Promise<boolean> {
    const space = this.#space;
    await space.order.single(key, prepareWrite(space, { key, value, ttl: ttlMs }));
    return true;
  }

  /**
   * Resolves with true for each entry. Keyv 5 declares no result, but returns it to its caller. An invalid entry fails the
   * call before it has written anything, because Keyv reports every entry of a failed call as not stored.
   */
  async setMany<Results = boolean[]>(entries: readonly KeyvEntry[]): Promise<Results> {
    const space = this.#space;
    const writes = entries.map((entry) => prepareWrite(space, entry));
    const keys = entries.map(({ key }) => key);
    await space.each(keys, async (_key, index) => writes[index]?.());
    return keys.map(() => true) as Results;
  }

  async delete(key: string): Promise<boolean> {
    const space = this.#space;
    return space.order.single(key, () => space.delete(key));
  }

  /** Resolves with whether each key existed for Keyv 6, and with whether any did for Keyv 5. */
  async deleteMany<Result = boolean | boolean[]>(keys: readonly string[]): Promise<Result> {
    const space = this.#space;
    const existed = await space.each(keys, (key) => space.delete(key));
    return (this.#isKeyv6 ? existed : existed.includes(true)) as Result;
  }

  async clear(): Promise<void> {
    const space = this.#space;
    return space.order.whole(() => space.clear());
  }

  async *iterator<Kind = unknown>(): AsyncGenerator<[string, Awaited<Kind>], void> {
    for await (const [key, value] of this.#space.entries<Encoded>())
      yield [key, decode<Awaited<Kind>>(value)];
  }
}

function describe(namespace: string | undefined): string {
  return namespace ? `the namespace '${namespace}'` : 'no namespace';
}

async function read<Kind>(space: KeySpace, key: string): Promise<Kind | undefined> {
  const found = await space.get<Encoded>(key);
  return found && decode<Kind>(found.value);
}

async function exists(space: KeySpace, key: string): Promise<boolean> {
  return (await space.get(key)) !== undefined;
}

/** Checks and copies the value, and returns the function that writes it. */
function prepareWrite(space: KeySpace, { key, value, ttl = 0 }: KeyvEntry): () => Promise<unknown> {
  if (ttl < 0) return () => space.delete(key);
  const passedBytes = (): number =>
    typeof value === 'string' || types.isUint8Array(value)
      ? Buffer.byteLength(value)
      : jsonBytes(value);
  const copy = storableCopy(key, encode(value), 'the serialized Keyv entry', passedBytes);
  if ('json' in copy) space.warnings?.checkValue('the Keyv store', value);
  return () => space.set(key, copy, ttl ? { ttlMs: clampTtlMs(ttl) } : {});
}

function encode(value: unknown): Encoded {
  return types.isUint8Array(value)
    ? { base64: Buffer.from(value).toString('base64') }
    : { json: value };
}

function decode<Kind>(encoded: Encoded): Kind {
  return ('base64' in encoded ? Buffer.from(encoded.base64, 'base64') : encoded.json) as Kind;
}
