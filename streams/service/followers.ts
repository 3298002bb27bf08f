/** Readers that move through a stream page by page. Those at the same position share one operation. */
import type { Deferred } from '../../common/call-scope.js';
import { deferred } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { offsetIdAt } from '../state/stream-record.js';
import type { Perform } from './operations.js';
import type { PageRequest, ResolvedOffset, StreamPage } from './read-operations.js';
import { TtlRenewals } from './ttl-renewals.js';
import { shuttingDown, tooManyReaders, watchersMax } from './watchers.js';

/** A reader has a position and no queue, so a slow one holds at most a page. */
export interface Follower {
  /** One call at a time. Resolves with undefined if it is interrupted, or the follower is stopped. */
  next(
    mode: PageRequest['mode'],
    options?: Pick<PageRequest, 'perAppend' | 'firstBytesMax'>,
  ): Promise<StreamPage | undefined>;
  interrupt(): void;
  /** Must be called in the end. Until then, the stream's TTL is renewed. */
  stop(): void;
}

type Waiter = Deferred<StreamPage | undefined>;

interface SharedPage {
  readonly waiters: Set<Waiter>;
  readonly unused: AbortController;
}

export class Followers {
  readonly renewals: TtlRenewals;
  readonly #perform: Perform;
  readonly #pages = new Map<string, SharedPage>();
  readonly #shutdowns = new Set<() => void>();
  readonly #readers: Int32Array;
  #lastUnshared = 0;
  #isClosed = false;

  /** See `ThreadLimits` for `readers`. */
  constructor(perform: Perform, clock: Clock, readers: Int32Array = new Int32Array(1)) {
    this.#perform = perform;
    this.#readers = readers;
    // A failed renewal is repeated at the next interval.
    this.renewals = new TtlRenewals(
      clock,
      (path) => void perform('renew', { path }).catch(() => {}),
    );
  }

  /** Counts a reader until the result is called. `onShutdown` is called when the streams are closed. */
  hold(onShutdown: () => void): () => void {
    if (this.#isClosed) throw shuttingDown();
    if (Atomics.add(this.#readers, 0, 1) >= watchersMax) {
      Atomics.sub(this.#readers, 0, 1);
      throw tooManyReaders();
    }
    this.#shutdowns.add(onShutdown);
    return () => {
      if (this.#shutdowns.delete(onShutdown)) Atomics.sub(this.#readers, 0, 1);
    };
  }

  /** When the streams are closed, `next` rejects and `onShutdown` is called. */
  open(path: string, start: ResolvedOffset, bytesMax: number, onShutdown?: () => void): Follower {
    let isHeld = true;
    const unhold = this.hold(() => {
      stop();
      onShutdown?.();
    });
    const release = this.renewals.hold(path, start.stream);
    const [previous = ''] = start.offset.split('_');
    let { stream, position, offset, isAtStart } = start;
    let leave: (() => void) | undefined;
    const stop = (): void => {
      leave?.();
      if (!isHeld) return;
      isHeld = false;
      unhold();
      release();
    };
    const next: Follower['next'] = async (mode, options = {}) => {
      const { perAppend = false, firstBytesMax } = options;
      let page: StreamPage | undefined;
      if (isHeld) {
        const { tail, isClosed } = stream;
        const id = offsetIdAt(stream, tail);
        // A linearizable read cannot use an operation that began before it.
        const kind = mode === 'last' ? (this.#lastUnshared += 1) : mode;
        const key = `${kind} ${id} ${tail} ${isClosed} ${offset} ${previous} ${bytesMax} ${firstBytesMax} ${perAppend} ${isAtStart} ${path}`;
        const waiter: Waiter = deferred();
        leave = this.#join(
          key,
          {
            path,
            id,
            tail,
            from: position,
            seen: offset,
            previous,
            bytesMax,
            mode,
            isAtStart,
            ...options,
          },
          waiter,
        );
        page = await waiter.promise;
        leave = undefined;
      }
      if (this.#isClosed) throw shuttingDown();
      if (page !== undefined) ({ stream, position, offset } = page);
      isAtStart = undefined;
      return page;
    };
    return { next, interrupt: () => leave?.(), stop };
  }

  close(): void {
    this.#isClosed = true;
    for (const shutdown of this.#shutdowns) shutdown();
  }

  /** Returns a function that gives up the wait. */
  #join(key: string, request: PageRequest, waiter: Waiter): () => void {
    const shared = this.#pages.get(key) ?? this.#request(key, request);
    shared.waiters.add(waiter);
    return () => {
      waiter.resolve(undefined);
      shared.waiters.delete(waiter);
      if (shared.waiters.size === 0 && this.#forget(key, shared)) shared.unused.abort();
    };
  }

  #request(key: string, request: PageRequest): SharedPage {
    const shared: SharedPage = { waiters: new Set(), unused: new AbortController() };
    this.#pages.set(key, shared);
    const settle = (tell: (waiter: Waiter) => void): void => {
      this.#forget(key, shared);
      shared.waiters.forEach(tell);
    };
    this.#perform('page', request, shared.unused.signal).then(
      (page) => settle((waiter) => waiter.resolve(page)),
      (error: Error) => settle((waiter) => waiter.reject(error)),
    );
    return shared;
  }

  #forget(key: string, shared: SharedPage): boolean {
    return this.#pages.get(key) === shared && this.#pages.delete(key);
  }
}
