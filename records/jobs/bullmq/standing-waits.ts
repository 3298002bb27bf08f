/**
 * BullMQ ends each wait after some seconds, and begins the same one again. The wait at the replica outlives these
 * timeouts, so an idle worker or event reader sends nothing.
 */
import { deferred } from '../../../common/call-scope.js';
import type { Clock, Timer } from '../../../common/clock.js';
import type { Call } from '../../operations.js';
import type { Outcome } from '../../core/refusal.js';

/** Resolves with undefined if it is interrupted. */
type Begin = (call: Call, topic: string, signal: AbortSignal) => Promise<Outcome | undefined>;

export type StartTimer = (onTimeout: () => void) => Timer | undefined;

/** Long timeouts end at multiples of this, so that hundreds of idle workers wake their process together. */
const idleStepMs = 500;

/** A timeout that is too short to be rounded is returned unchanged. */
export function idleTimeoutMs(clock: Clock, timeoutMs: number): number {
  if (timeoutMs < 10 * idleStepMs) return timeoutMs;
  const nowMs = Math.floor(clock.monotonicMs());
  // Rounding up would add a whole step to each timeout that begins just after one.
  return Math.round((nowMs + timeoutMs) / idleStepMs) * idleStepMs - nowMs;
}

interface Standing {
  readonly controller: AbortController;
  /** Not reactions of one promise, which would accumulate with every timeout. */
  readonly callers: Set<(settled: Promise<Outcome | undefined>) => void>;
}

export class StandingWaits {
  readonly #begin: Begin;
  /** By their call, as JSON. At most one has no caller. */
  readonly #waits = new Map<string, Standing>();

  constructor(begin: Begin) {
    this.#begin = begin;
  }

  async wait(
    call: Call,
    topic: string,
    startTimer: StartTimer,
  ): Promise<Outcome | 'timeout' | undefined> {
    const key = JSON.stringify(call);
    for (const [other, { callers, controller }] of this.#waits) {
      if (other === key || callers.size > 0) continue;
      this.#waits.delete(other);
      controller.abort();
    }
    const { callers } = this.#waits.get(key) ?? this.#start(key, call, topic);
    const result = deferred<Promise<Outcome | undefined> | 'timeout'>();
    const caller = (settled: Promise<Outcome | undefined>): void => result.resolve(settled);
    callers.add(caller);
    const timer = startTimer(() => result.resolve('timeout'));
    try {
      return await result.promise;
    } finally {
      callers.delete(caller);
      timer?.cancel();
    }
  }

  /** An outcome without a caller is dropped. The next wait finds it again. */
  #start(key: string, call: Call, topic: string): Standing {
    const standing: Standing = { controller: new AbortController(), callers: new Set() };
    this.#waits.set(key, standing);
    const waiting = this.#begin(call, topic, standing.controller.signal);
    const settle = (): void => {
      if (this.#waits.get(key) === standing) this.#waits.delete(key);
      for (const caller of standing.callers) caller(waiting);
    };
    waiting.then(settle, settle);
    return standing;
  }
}
