/** Tells the application that the state has changed. Changes that a loop has not taken yet are merged, not queued. */
import type { OptionTypes } from '../common/option-types.js';
import type { OnInterrupt } from '../common/interruptible.js';
import { interruptible } from '../common/interruptible.js';
import { listenForAbort } from '../common/abort-listeners.js';
import { noteDelivery } from '../common/keep-alive.js';
import { optionTypes } from '../common/option-types.js';
import { LogLogError } from '../proto/errors.js';
import { KeyValueStore } from './store/key-value-store.js';
import type { StateStore } from './store/state-store.js';

/** Keys in one notification. */
export const changedKeysMax = 10_000;

/** Options of `machine.watch`. */
export interface WatchOptions {
  /** Reports only changes of keys with this prefix; all changes by default. It requires the key-value store. */
  readonly prefix?: string | undefined;
  /** Aborting it ends the loop. */
  readonly signal?: AbortSignal | undefined;
}

export const watchOptionTypes: OptionTypes<WatchOptions> = {
  prefix: optionTypes.text,
  signal: optionTypes.signal,
};

/** A notification of `machine.watch`. */
export interface StateChange {
  /**
   * The keys that were set or deleted since the last notification. It is undefined if any key may have changed: in the
   * first notification, after the store was rebuilt, if more than 10,000 keys changed, and always with a custom store.
   */
  readonly keys: readonly string[] | undefined;
}

interface Watch {
  readonly prefix: string;
  keys: Set<string> | undefined;
  wake?: (() => void) | undefined;
}

export class Watches {
  readonly #store: StateStore<unknown>;
  readonly #watches = new Set<Watch>();
  #isRebuilding = false;
  #isClosed = false;

  constructor(store: StateStore<unknown>) {
    this.#store = store;
  }

  /** `failure` is checked after every `wake`. `shutdown` ends the loop of an application. */
  watch(
    options: WatchOptions,
    failure: () => LogLogError | undefined,
    shutdown?: AbortSignal,
  ): AsyncGenerator<StateChange, void> {
    return interruptible((onInterrupt) => this.#watch(options, failure, shutdown, onInterrupt));
  }

  async *#watch(
    { prefix = '', signal }: WatchOptions,
    failure: () => LogLogError | undefined,
    shutdown: AbortSignal | undefined,
    onInterrupt: OnInterrupt,
  ): AsyncGenerator<StateChange, void> {
    if (prefix !== '' && !(this.#store instanceof KeyValueStore)) {
      throw new LogLogError(
        'INVALID_ARGUMENT',
        'option prefix of watch requires the key-value store; omit it',
      );
    }
    const watch: Watch = { prefix, keys: undefined };
    let hasEnded = signal?.aborted === true || shutdown?.aborted === true;
    const end = (): void => {
      hasEnded = true;
      wake(watch);
    };
    onInterrupt(end);
    this.#watches.add(watch);
    const removers = [signal, shutdown].map((each) => each && listenForAbort(each, end));
    try {
      while (!hasEnded) {
        const reason = failure();
        if (reason !== undefined) throw reason;
        if (this.#isClosed) return;
        const { keys } = watch;
        if (keys?.size === 0 || this.#isRebuilding) {
          await new Promise<void>((resolve) => (watch.wake = resolve));
          continue;
        }
        watch.keys = new Set();
        if (shutdown !== undefined) noteDelivery();
        yield { keys: keys && [...keys] };
      }
    } finally {
      for (const remove of removers) remove?.();
      this.#watches.delete(watch);
    }
  }

  /** A command or migration has been applied. */
  committed(): void {
    if (this.#watches.size === 0) return;
    if (!(this.#store instanceof KeyValueStore)) return this.#invalidate();
    for (const key of this.#store.changedKeys()) {
      for (const watch of this.#watches) {
        if (watch.keys === undefined || !key.startsWith(watch.prefix)) continue;
        if (watch.keys.add(key).size > changedKeysMax) watch.keys = undefined;
        wake(watch);
      }
    }
  }

  /** Notifications are held back while the store is incomplete. */
  setRebuilding(isRebuilding: boolean): void {
    this.#isRebuilding = isRebuilding;
    this.#invalidate();
  }

  wake(): void {
    this.#watches.forEach(wake);
  }

  close(): void {
    this.#isClosed = true;
    this.wake();
  }

  #invalidate(): void {
    for (const watch of this.#watches) watch.keys = undefined;
    this.wake();
  }
}

function wake(watch: Watch): void {
  watch.wake?.();
  watch.wake = undefined;
}
