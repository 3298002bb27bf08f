/** A linearizable key-value store for all processes of a cluster. */
import { checkOptions } from '../../common/option-types.js';
import type { Value } from '../../machine/store/store-values.js';
import { LogLogError } from '../../proto/errors.js';
import type { KeyOptions } from './key-arguments.js';
import { checkKey, decodeValue, encodeValue, expectedVersion } from './key-arguments.js';
import { keyOptionTypes, wholeTtlMs } from './key-arguments.js';
import { isUnknown } from '../service/protocol.js';
import type { RecordClient } from '../service/record-client.js';
import { callOf, resultOf } from '../service/record-client.js';
import type { OperationName, RequestOf, ResultOf } from '../operations.js';
import type { Derivation } from '../service/record-order.js';
import { RecordOrder } from '../service/record-order.js';
import type { Outcome } from '../core/refusal.js';
import type { FoundKey, Mismatch } from './operations.js';

export type { KeyOptions };

export interface KeyEntry<Kind = Value> {
  readonly key: string;
  /** Bytes are a Buffer. */
  readonly value: Kind;
  /** Every write gives the key a version that is greater than any earlier one, of any key. */
  readonly version: number;
  /** The time until the key expires; undefined if it never does. */
  readonly ttlMs: number | undefined;
}

type KeyWrite = 'setKey' | 'setKeyValue' | 'incrementKey' | 'deleteKey';

/** The state of a key right after each write. */
const derivations: Readonly<Record<KeyWrite, Derivation | undefined>> = {
  setKey: ({ ttlMs, json, base64 }: RequestOf<'setKey'>, { version }: FoundKey): FoundKey => ({
    version,
    ttlMs,
    json,
    base64,
  }),
  setKeyValue: undefined,
  incrementKey: (_request, found: FoundKey) => found,
  deleteKey: () => null,
};

const finalizeAdvice =
  "after upgrading every node, call client.changeMembers({ type: 'finalize' }) once, or run 'loglog upgrade finalize' (for an embedded node, with --data DIRECTORY while the application is running)";

/**
 * Every write is synced on a quorum before it resolves, and takes effect once. The writes of one process take effect in
 * the order of the calls, and so do all of its calls on one key, whether or not they are awaited.
 *
 * ```js
 * import { open } from '@loglog/loglog';
 *
 * const { keys, close } = await open({ directory: './app-data' });
 * await keys.set('session/abc', { user: 7 }, { ttlMs: 86_400_000 });
 * const { value, version } = await keys.get('session/abc');
 * await keys.set('session/abc', { ...value, theme: 'dark' }, { expect: version, keepTtl: true });
 * console.log(await keys.increment('hits/user-7', { ttlMs: 60_000 }));
 * for await (const { key } of keys.list('session/')) await keys.delete(key);
 * await close();
 * ```
 */
export class Keys {
  readonly #client: RecordClient;
  readonly #order: RecordOrder;
  #isEnabled = false;
  #checking: Promise<void> | undefined;

  /** Use the property `keys` of `open`. */
  constructor(client: RecordClient) {
    this.#client = client;
    this.#order = new RecordOrder(client.keys, client);
  }

  /** Resolves with undefined if the key is absent or has expired. */
  async get<Kind = Value>(key: string): Promise<KeyEntry<Kind> | undefined> {
    checkKey(key);
    if (!this.#isEnabled) await this.#enable();
    const found = this.#resultOf<'getKey'>(await this.#order.read(key, callOf('getKey', { key })));
    return found === null ? undefined : entryOf(key, found);
  }

  /** Replaces the value and, without `keepTtl`, the expiry. Rejects with CONDITION_FAILED if `expect` does not hold. */
  async set(
    key: string,
    value: Value,
    options: Pick<KeyOptions, 'ttlMs' | 'keepTtl' | 'expect'> = {},
  ): Promise<{ readonly version: number }> {
    checkKey(key);
    checkOptions('keys.set', options, keyOptionTypes.set);
    const [ttlMs, expect] = [wholeTtlMs(options), expectedVersion(options)];
    const { json, base64 } = encodeValue(value);
    const name = options.keepTtl === true ? 'setKeyValue' : 'setKey';
    if (!this.#isEnabled) await this.#enable();
    const outcome = await this.#write(name, { key, json, base64, ttlMs, expect });
    if (name === 'setKeyValue' && isUnknown(outcome))
      throw new LogLogError(
        'PROTOCOL_VERSION',
        `the option keepTtl requires a finalized upgrade to LogLog 0.10.0; ${finalizeAdvice}`,
      );
    return matched(this.#resultOf<'setKey'>(outcome), expect);
  }

  /** Adds to an integer. An absent key counts as 0. `ttlMs` applies only if the key has no expiry yet. */
  async increment(
    key: string,
    options: Pick<KeyOptions, 'ttlMs' | 'by'> = {},
  ): Promise<KeyEntry<number>> {
    checkKey(key);
    checkOptions('keys.increment', options, keyOptionTypes.increment);
    const request = { key, by: options.by ?? 1, ttlMs: wholeTtlMs(options) };
    if (!this.#isEnabled) await this.#enable();
    return entryOf(key, this.#resultOf<'incrementKey'>(await this.#write('incrementKey', request)));
  }

  /** Resolves with whether the key existed. Rejects with CONDITION_FAILED if `expect` does not hold. */
  async delete(key: string, options: Pick<KeyOptions, 'expect'> = {}): Promise<boolean> {
    checkKey(key);
    checkOptions('keys.delete', options, keyOptionTypes.delete);
    const expect = expectedVersion(options);
    if (!this.#isEnabled) await this.#enable();
    const outcome = await this.#write('deleteKey', { key, expect });
    return matched(this.#resultOf<'deleteKey'>(outcome), expect).existed;
  }

  /** Yields the keys with the prefix in order. It reads them in pages, so it may or may not see a later write. */
  async *list<Kind = Value>(prefix = ''): AsyncGenerator<KeyEntry<Kind>, void> {
    checkKey(prefix, 'a prefix', 0);
    if (!this.#isEnabled) await this.#enable();
    await this.#order.afterWrites(prefix);
    let after: string | undefined;
    do {
      const outcome = await this.#client.read(callOf('listKeys', { prefix, after }));
      const page = this.#resultOf<'listKeys'>(outcome);
      const { clock } = this.#client.caller;
      const readMs = clock.monotonicMs();
      for (const [key, found] of page.items) {
        // The caller's loop may be slow.
        const ttlMs = found.ttlMs && found.ttlMs - Math.floor(clock.monotonicMs() - readMs);
        if (ttlMs === undefined || ttlMs > 0) yield entryOf(key, { ...found, ttlMs });
      }
      after = page.after;
    } while (after !== undefined);
  }

  #write<Name extends KeyWrite>(
    name: Name,
    request: RequestOf<Name> & { readonly key: string; readonly expect?: unknown },
  ): Promise<Outcome> {
    // A write whose `expect` does not hold says nothing about the value.
    const derive = request.expect === undefined ? derivations[name] : undefined;
    return this.#order.write(request.key, callOf(name, request), undefined, derive);
  }

  /** Waits for the store to load, and writes nothing if it lacks keys. Every caller awaits the result directly, to keep its place. */
  #enable(): Promise<void> {
    if (this.#checking !== undefined) return this.#checking;
    const checking = this.#client
      .ready(callOf('getKey', { key: '' }))
      .then((outcome) => void this.#known(outcome));
    // These run right before the callers continue, so no later call overtakes those that have waited.
    const settle = (isEnabled: boolean) => (): void => {
      [this.#isEnabled, this.#checking] = [isEnabled, undefined];
    };
    checking.then(settle(true), settle(false));
    return (this.#checking = checking);
  }

  #resultOf<Name extends OperationName>(outcome: Outcome): ResultOf<Name> {
    return resultOf<Name>(this.#known(outcome));
  }

  #known(outcome: Outcome): Outcome {
    if (!isUnknown(outcome)) return outcome;
    // A restore can take the store back to an earlier version.
    this.#isEnabled = false;
    throw new LogLogError(
      'PROTOCOL_VERSION',
      `keys require a finalized upgrade to LogLog 0.9.0; ${finalizeAdvice}`,
    );
  }
}

function entryOf<Kind>(key: string, found: FoundKey): KeyEntry<Kind> {
  return { key, value: decodeValue(found) as Kind, version: found.version, ttlMs: found.ttlMs };
}

function matched<Result extends object>(
  result: Result | Mismatch,
  expected: number | null | undefined,
): Result {
  if (!('actual' in result)) return result;
  const found = result.actual === null ? 'is absent' : `has version ${result.actual}`;
  const wanted = expected === null ? 'to be absent' : `to have version ${expected}`;
  throw new LogLogError(
    'CONDITION_FAILED',
    `the key ${found}, but was expected ${wanted}; read it again`,
  );
}
