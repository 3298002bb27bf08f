/**
 * The entry `@loglog/loglog/stores`: stores for other libraries, on top of `keys`. Their types are structural, so they
 * compile without those libraries. See docs/guide/replace-redis.md.
 */
import { checkRelease, internal } from '../../../client/internal.js';
import type { Clock } from '../../../common/clock.js';
import type { OptionTypes } from '../../../common/option-types.js';
import { checkOptions } from '../../../common/option-types.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Keys } from '../keys.js';
import type { Locks } from '../../locks/locks.js';
import { KeySpace, partBytesMax } from './key-space.js';
import type { TypedListeners } from './keyv-store.js';
import { KeyvStore } from './keyv-store.js';
import { RateLimitStore } from './rate-limit-store.js';
import type { SessionStore } from './session-store.js';
import { importBaseStore, sessionStore } from './session-store.js';
import { Sessions } from './sessions.js';
import { ThrottlerStorage } from './throttler-storage.js';

/** The parts of the result of `open` that the stores use. */
export interface Opened {
  /** The key-value store that holds the data. */
  readonly keys: Keys;
  /** The locks of the same instance, whose connection provides the clock. */
  readonly locks: Locks;
}

/** Options that all stores accept. */
export interface StoreOptions {
  /** The prefix of all keys of the store, which should end with a slash. Each kind of store has its own default. */
  readonly prefix?: string | undefined;
}

/** Options of `createSessionStore`. */
export interface SessionStoreOptions extends StoreOptions {
  /** How long an idle session lasts if its cookie has no expiry, in milliseconds; 1 day by default. */
  readonly ttlMs?: number | undefined;
}

const sessionTtlMsDefault = 86_400_000;

const storeTypes: OptionTypes<StoreOptions> = {
  prefix: {
    what: `a well-formed string of 1 to ${partBytesMax} bytes`,
    accepts: (value) =>
      typeof value === 'string' &&
      value !== '' &&
      value.isWellFormed() &&
      Buffer.byteLength(value) <= partBytesMax,
  },
};

const sessionStoreTypes: OptionTypes<SessionStoreOptions> = {
  ...storeTypes,
  ttlMs: {
    what: 'a positive, finite number of milliseconds',
    accepts: (value) => Number.isFinite(value) && Number(value) > 0,
  },
};

/**
 * Creates a store for the option `store` of Keyv 5 or 6. Create one for each Keyv instance. The default prefix is
 * `keyv/`.
 */
export async function createKeyvStore(
  loglog: Opened,
  options: StoreOptions = {},
): Promise<TypedListeners & KeyvStore> {
  checkOptions('createKeyvStore', options, storeTypes);
  const { space } = await prepare('createKeyvStore', loglog, options.prefix ?? 'keyv/');
  return new KeyvStore(space) as TypedListeners & KeyvStore;
}

/** Creates a store for the option `store` of express-session. The default prefix is `session/`. */
export async function createSessionStore(
  loglog: Opened,
  options: SessionStoreOptions = {},
): Promise<SessionStore> {
  checkOptions('createSessionStore', options, sessionStoreTypes);
  const { prefix = 'session/', ttlMs = sessionTtlMsDefault } = options;
  const { space, clock } = await prepare('createSessionStore', loglog, prefix);
  const Store = await importBaseStore();
  return sessionStore(new Store(), new Sessions(space, clock, ttlMs));
}

/**
 * Creates a store for the option `store` of express-rate-limit. Create one for each limiter. Only one store can
 * have the default prefix, `rate-limit/`.
 */
export async function createRateLimitStore(
  loglog: Opened,
  options: StoreOptions = {},
): Promise<RateLimitStore> {
  checkOptions('createRateLimitStore', options, storeTypes);
  const { prefix = 'rate-limit/' } = options;
  const { space, clock } = await prepare('createRateLimitStore', loglog, prefix);
  if (options.prefix === undefined) space.registry.claimDefaultPrefix();
  return new RateLimitStore(space, clock);
}

/** Creates a store for the option `storage` of NestJS's `ThrottlerModule`. The default prefix is `throttler/`. */
export async function createThrottlerStorage(
  loglog: Opened,
  options: StoreOptions = {},
): Promise<ThrottlerStorage> {
  checkOptions('createThrottlerStorage', options, storeTypes);
  const { space } = await prepare('createThrottlerStorage', loglog, options.prefix ?? 'throttler/');
  return new ThrottlerStorage(space);
}

async function prepare(
  call: string,
  loglog: Opened,
  prefix: string,
): Promise<{ space: KeySpace; clock: Clock }> {
  const { keys, locks } = Object(loglog) as Partial<Opened>;
  checkRelease(locks);
  const client = locks?.[internal];
  if (keys === undefined || client === undefined)
    throw new LogLogError(
      'INVALID_ARGUMENT',
      `${call} requires the result of open(); await it first`,
    );
  // An unusable cluster must fail at startup, because Keyv 5 reports a failed read as a miss.
  await keys.get(prefix);
  return { space: new KeySpace(keys, prefix), clock: client.caller.clock };
}
