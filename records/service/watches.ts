/**
 * The waits of all processes on one replica. Each process has one watch, which it changes and polls with one call at a
 * time; see waits.ts. A change of a queue or lock costs only the waits for it.
 */
import { deferred } from '../../common/call-scope.js';
import type { Clock, Timer } from '../../common/clock.js';
import type { Topics } from '../../host/topics.js';
import { LogLogError } from '../../proto/errors.js';
import type { NotYet } from '../core/operation.js';
import type { Call } from '../operations.js';
import type { Outcome } from '../core/refusal.js';
import type { Transaction } from '../core/transaction.js';
import type { KeyedWait, WatchReply, WatchRequest } from './protocol.js';
import { isPending, waitMsMax } from './protocol.js';
import type { Reader } from './queries.js';

/** A watch that has not been polled for this long is forgotten. */
const silenceMsMax = 3 * waitMsMax;

/** The memory of all watches. A further wait ends at once, and its process polls. */
const watchBytesMax = 128 * 2 ** 20;

/** The memory of a watch, and of a wait without its texts. */
const overheadBytes = 400;

export interface WatchParts {
  readonly clock: Clock;
  readonly topics: Topics;
  readonly isRebuilding: () => boolean;
  /** Throws once the replica is closed. */
  readonly reading: () => Transaction;
  readonly perform: Reader;
  /** Rejects unless the replica follows the log. */
  readonly barrier: () => Promise<unknown>;
}

interface Waiting {
  readonly key: number;
  readonly call: Call;
  readonly bytes: number;
  readonly isOverLimit: boolean;
  readonly markChanged: () => void;
  readonly unsubscribe: () => void;
  recheck: Timer | undefined;
}

interface Watch {
  readonly waits: Map<number, Waiting>;
  /** The waits that may have ended. */
  readonly changed: Set<Waiting>;
  /** The number of polls so far. Only the last one waits. */
  polls: number;
  wake: (() => void) | undefined;
  /** Monotonic. */
  confirmedMs: number;
  expiry: Timer | undefined;
}

export class Watches {
  readonly #parts: WatchParts;
  readonly #watches = new Map<string, Watch>();
  #bytes = 0;

  constructor(parts: WatchParts) {
    this.#parts = parts;
  }

  async poll(request: WatchRequest, signal?: AbortSignal): Promise<WatchReply> {
    const { id, isNew, add, drop } = request;
    const watch = this.#watches.get(id) ?? (isNew ? this.#create(id) : undefined);
    if (watch === undefined) return { isUnknown: true };
    for (const key of drop) this.#remove(watch, key);
    for (const wait of add) this.#add(watch, wait);
    watch.expiry?.cancel();
    watch.wake?.();
    const turn = (watch.polls += 1);
    try {
      return { ended: await this.#untilEnded(watch, turn, request.canWait, signal) };
    } finally {
      if (watch.polls === turn && this.#watches.get(id) === watch)
        watch.expiry = this.#parts.clock.after(silenceMsMax, () => this.#forget(id, watch));
    }
  }

  close(): void {
    for (const [id, watch] of this.#watches) this.#forget(id, watch);
  }

  async #untilEnded(
    watch: Watch,
    turn: number,
    canWait: boolean | undefined,
    signal: AbortSignal | undefined,
  ): Promise<[number, Outcome][]> {
    const { clock, isRebuilding, reading, barrier } = this.#parts;
    for (;;) {
      if (isRebuilding()) await barrier();
      const ended = this.#ended(watch, reading());
      if (ended.length > 0 || watch.polls !== turn || signal?.aborted) return ended;
      const leftMs = watch.confirmedMs + waitMsMax - clock.monotonicMs();
      if (leftMs <= 0) {
        await barrier();
        watch.confirmedMs = clock.monotonicMs();
      }
      if (leftMs <= 0 || !canWait) return [];
      await this.#sleep(watch, watch.changed.size > 0 ? 0 : Math.ceil(leftMs), signal);
    }
  }

  async #sleep(watch: Watch, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const woken = deferred<void>();
    const wake = (watch.wake = () => woken.resolve());
    const timer = this.#parts.clock.after(timeoutMs, wake);
    signal?.addEventListener('abort', wake, { once: true });
    await woken.promise;
    signal?.removeEventListener('abort', wake);
    timer.cancel();
  }

  /** Leaves the waits that do not fit into this reply to the next poll. */
  #ended(watch: Watch, transaction: Transaction): [number, Outcome][] {
    const ended: [number, Outcome][] = [];
    for (const waiting of watch.changed) {
      if (transaction.isSpent) break;
      watch.changed.delete(waiting);
      transaction.spend();
      const outcome = this.#parts.perform(transaction, waiting.call);
      if (!isPending(outcome) || waiting.isOverLimit) {
        ended.push([waiting.key, outcome]);
        this.#remove(watch, waiting.key);
        continue;
      }
      const { recheckMs } = (outcome as { value: NotYet }).value;
      waiting.recheck?.cancel();
      if (recheckMs === undefined) continue;
      const delayMs = Math.min(Math.ceil(recheckMs), silenceMsMax);
      waiting.recheck = this.#parts.clock.after(delayMs, waiting.markChanged);
    }
    return ended;
  }

  #create(id: string): Watch {
    if (this.#bytes >= 2 * watchBytesMax)
      throw new LogLogError('RESOURCE_EXHAUSTED', 'too many processes wait for jobs on this node');
    const watch: Watch = {
      waits: new Map(),
      changed: new Set(),
      polls: 0,
      wake: undefined,
      confirmedMs: this.#parts.clock.monotonicMs(),
      expiry: undefined,
    };
    this.#watches.set(id, watch);
    this.#bytes += overheadBytes + id.length;
    return watch;
  }

  #forget(id: string, watch: Watch): void {
    for (const key of watch.waits.keys()) this.#remove(watch, key);
    watch.expiry?.cancel();
    watch.wake?.();
    this.#watches.delete(id);
    this.#bytes -= overheadBytes + id.length;
  }

  #add(watch: Watch, { key, call, topic }: KeyedWait): void {
    this.#remove(watch, key);
    const bytes = overheadBytes + topic.length + JSON.stringify(call ?? null).length;
    const markChanged = (): void => {
      watch.changed.add(waiting);
      watch.wake?.();
    };
    const waiting: Waiting = {
      key,
      call,
      bytes,
      isOverLimit: (this.#bytes += bytes) > watchBytesMax,
      markChanged,
      unsubscribe: this.#parts.topics.subscribe(topic, markChanged),
      recheck: undefined,
    };
    watch.waits.set(key, waiting);
    watch.changed.add(waiting);
  }

  #remove(watch: Watch, key: number): void {
    const waiting = watch.waits.get(key);
    if (waiting === undefined) return;
    waiting.unsubscribe();
    waiting.recheck?.cancel();
    watch.waits.delete(key);
    watch.changed.delete(waiting);
    this.#bytes -= waiting.bytes;
  }
}
