/** Named locks across all processes of a cluster, after the Web Locks API. */
import { Scope, untilAborted } from '../../common/call-scope.js';
import { internal, markRelease } from '../../client/internal.js';
import { keepingAlive, keepingAliveUntil } from '../../common/keep-alive.js';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { RecordClient } from '../service/record-client.js';
import type { LockProcess } from './lock-presence.js';
import { LockPresence } from './lock-presence.js';
import type { LocalTurns } from './lock-request.js';
import { LockRequest } from './lock-request.js';
import { nameBytesMax } from '../core/limits.js';

/** A held lock, as the callback of `locks.request` receives it. */
export interface Lock {
  /** The name that was passed to `request`. */
  readonly name: string;
  /** Always `exclusive`. It exists for compatibility with the Web Locks API. */
  readonly mode: 'exclusive';
  /**
   * A fencing token, which is greater than that of every earlier holder. A resource that remembers the highest one can
   * reject a stale holder.
   */
  readonly fence: number;
  /** Aborted when the lease may have expired, so that another process may hold the lock. */
  readonly signal: AbortSignal;
}

/** Options of `locks.request`. */
export interface LockOptions {
  /** The lock mode. Only `exclusive`, the default, is supported. */
  readonly mode?: 'exclusive' | undefined;
  /** Aborting it ends the wait. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
  /** If true, the request does not wait, and the callback receives null if the lock is taken. False by default. */
  readonly ifAvailable?: boolean | undefined;
  /**
   * How long the lock stays held after its process has died or blocked, in milliseconds. It can be from 1 s to 1 day,
   * and is 10 s by default.
   */
  readonly leaseMs?: number | undefined;
}

type Held = Pick<Lock, 'fence' | 'signal'>;

const leaseMsDefault = 10_000;
const [leaseMsMin, leaseMsMax] = [1000, 24 * 60 * 60 * 1000];

/** A callback that runs this long while its own process waits for the lock may be waiting for itself. */
const deadlockCheckMs = 30_000;

const lockOptionTypes: OptionTypes<LockOptions> = {
  mode: { what: "'exclusive'", accepts: (value) => value === 'exclusive' },
  signal: optionTypes.signal,
  ifAvailable: optionTypes.flag,
  leaseMs: {
    what: `an integer from ${leaseMsMin} to ${leaseMsMax}`,
    accepts: (value) =>
      Number.isInteger(value) && Number(value) >= leaseMsMin && Number(value) <= leaseMsMax,
  },
};

/** Cluster-wide exclusive locks with leases, modeled on the Web Locks API. Use the property `locks` of `open`. */
export class Locks {
  static {
    markRelease(this);
  }

  /** For `createBackend`. */
  readonly [internal]: RecordClient;
  readonly #turns: LocalTurns = new Map();
  readonly #presence: LockPresence;
  /** The number of unsettled requests, by name. */
  readonly #requests = new Map<string, number>();

  /** Use the property `locks` of `open`. */
  constructor(client: RecordClient, owner: LockProcess) {
    this[internal] = client;
    this.#presence = new LockPresence(client, owner);
  }

  /**
   * Waits for the lock, runs the callback, and releases the lock when that has settled. Resolves with the callback's
   * result. Requests are served in order, and the lock is not reentrant.
   *
   * ```js
   * import { open } from '@loglog/loglog';
   *
   * const { locks, close } = await open({ directory: './app-data' });
   * await locks.request('migrate', async ({ fence, signal }) => {
   *   signal.throwIfAborted();
   *   console.log(`migrating with fence ${fence}`);
   * });
   * await close();
   * ```
   */
  request<Result>(name: string, callback: (lock: Lock) => Result): Promise<Awaited<Result>>;
  /** Waits for the lock with options, such as `signal` or `leaseMs`, and holds it during `callback`. */
  request<Result>(
    name: string,
    options: (LockOptions & { readonly ifAvailable?: false | undefined }) | undefined,
    callback: (lock: Lock) => Result,
  ): Promise<Awaited<Result>>;
  /** With `ifAvailable`, the call does not wait, and `callback` receives null if the lock is taken. */
  request<Result>(
    name: string,
    options: LockOptions | undefined,
    callback: (lock: Lock | null) => Result,
  ): Promise<Awaited<Result>>;
  async request(name: string, ...rest: unknown[]): Promise<unknown> {
    const [options, callback] = checked(name, rest);
    const { clock, closing } = this[internal].caller;
    const waiting = new Scope(clock, 'the request for the lock', options, closing);
    const leave = this.#enter(name);
    try {
      if (waiting.reason !== undefined) throw waiting.reason;
      const leaseMs = options.leaseMs ?? leaseMsDefault;
      const request = new LockRequest(this[internal], this.#turns, this.#presence, name, leaseMs);
      return await this.#run(name, request, options, waiting.signal, (held) =>
        callback(held && { name, mode: 'exclusive', ...held }),
      );
    } finally {
      waiting.end();
      leave();
    }
  }

  /**
   * A shutdown waits for holders. It also waits for a request behind another of this process, which would otherwise get
   * the lock just as the process exits. Returns a function for the end of the request.
   */
  #enter(name: string): () => void {
    const { running } = this[internal];
    const earlier = this.#requests.get(name) ?? 0;
    const isAwaited = earlier > 0 && !running.isStopping;
    this.#requests.set(name, earlier + 1);
    if (isAwaited) running.add(1);
    return () => {
      const others = (this.#requests.get(name) ?? 0) - 1;
      if (others > 0) this.#requests.set(name, others);
      else this.#requests.delete(name);
      if (isAwaited) running.add(-1);
    };
  }

  /**
   * A standby process waits indefinitely, so a request from before a shutdown keeps the process alive only until the live
   * readers end. It keeps its place in the queue until the instance closes.
   */
  #counted(acquiring: Promise<Held | null>): Promise<Held | null> {
    const { running, following } = this[internal];
    return running.isStopping ? keepingAlive(acquiring) : keepingAliveUntil(following, acquiring);
  }

  async #run(
    name: string,
    request: LockRequest,
    { ifAvailable = false }: LockOptions,
    signal: AbortSignal,
    callback: (lock: Held | null) => unknown,
  ): Promise<unknown> {
    const { running, logger } = this[internal];
    let lock: Held | null;
    try {
      lock = await this.#counted(untilAborted(request.acquire(ifAvailable, signal), signal));
    } catch (error) {
      void keepingAlive(request.release());
      throw error;
    }
    if (lock === null) return callback(null);
    running.add(1);
    const stopChecks = this.#checkForDeadlock(name, lock.signal);
    try {
      return await callback(lock);
    } finally {
      stopChecks();
      if (request.isLost)
        logger?.warn(
          { lock: name, fence: lock.fence },
          'a lock was lost before its callback ended; check its signal or fence, or raise leaseMs',
        );
      await keepingAlive(request.release());
      running.add(-1);
    }
  }

  /**
   * Warns once if this process waits behind its own holder for long. Only an AsyncLocalStorage could tell that the
   * callback made the request, and that slows down every promise on Node.js 20. Returns a function that ends the checks.
   */
  #checkForDeadlock(name: string, lost: AbortSignal): () => void {
    const { caller, logger } = this[internal];
    const check = (): void => {
      if (this.#requests.get(name) === 1) timer = caller.clock.after(deadlockCheckMs, check);
      else
        logger?.warn(
          { lock: name },
          'a request waits for a lock that this process holds; locks are not reentrant, so do not await one inside its own callback',
        );
    };
    let timer = caller.clock.after(deadlockCheckMs, check);
    const stop = (): void => timer.cancel();
    lost.addEventListener('abort', stop);
    return stop;
  }
}

function checked(name: unknown, rest: unknown[]): [LockOptions, (lock: Lock | null) => unknown] {
  const [given, callback] = rest.length < 2 ? [undefined, rest[0]] : rest;
  const options = given ?? {};
  const isName = typeof name === 'string' && name !== '' && name.isWellFormed();
  if (!isName || Buffer.byteLength(name) > nameBytesMax) {
    const message = `the name of a lock must be a string of 1 to ${nameBytesMax} bytes`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }
  if (typeof callback !== 'function') {
    const message = `the last argument of locks.request must be a function, got ${shown(callback)}`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }
  checkOptions('locks.request', options as LockOptions, lockOptionTypes);
  return [options as LockOptions, callback as (lock: Lock | null) => unknown];
}
