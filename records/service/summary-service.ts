/** Answers `loglog status` and the node's metrics with a summary of its replica of keys, locks and jobs. */
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { RelayHandler } from '../../proto/relay.js';
import type { Transaction } from '../core/transaction.js';
import { summarize } from './summary.js';

/** A summary is reused for this multiple of the time that it took, so counting takes at most a tenth of the time. */
export const reuseFactor = 9;

/** A summary that needed no pause is never reused, and no other for longer than this. */
export const reuseMsMax = 120_000;

const barrierTimeoutMs = 10_000;

export interface SummarizedReplica {
  readonly machine: { barrier(options: { readonly timeoutMs: number }): Promise<unknown> };
  reading(): Transaction;
}

/** `findReplica` resolves with undefined if the log has no jobs machine, and must not create one. */
export function summaryHandler(
  clock: Clock,
  findReplica: (signal: AbortSignal) => Promise<SummarizedReplica | undefined>,
): RelayHandler {
  const summaries = new Summaries(clock);
  return async ({ log, right }, signal) => {
    // The node has checked the permission that the call names, on the log that it names.
    if (log !== undefined || right !== 'read')
      throw new LogLogError('INVALID_ARGUMENT', 'the summary of jobs is a read, and names no log');
    const replica = await findReplica(signal);
    if (replica === undefined) return Buffer.from('null');
    // A node that is cut off must not present its old state as current.
    await replica.machine.barrier({ timeoutMs: barrierTimeoutMs });
    return Buffer.from(await summaries.jsonOf(replica));
  };
}

/** Concurrent callers share one count. */
class Summaries {
  readonly #clock: Clock;
  #latest: { readonly json: Promise<string>; untilMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  jsonOf(replica: SummarizedReplica): Promise<string> {
    const clock = this.#clock;
    const startMs = clock.monotonicMs();
    if (this.#latest !== undefined && startMs < this.#latest.untilMs) return this.#latest.json;
    let hasPaused = false;
    const pause = (): Promise<void> => {
      hasPaused = true;
      return new Promise((resolve) => clock.soon(resolve));
    };
    const json = summarize({ reading: () => replica.reading(), pause }).then(
      (summary) => {
        const endMs = clock.monotonicMs();
        const reuseMs = hasPaused ? Math.min(reuseFactor * (endMs - startMs), reuseMsMax) : 0;
        latest.untilMs = endMs + reuseMs;
        return JSON.stringify(summary);
      },
      (error: unknown) => {
        this.#latest = undefined;
        throw error;
      },
    );
    const latest = (this.#latest = { json, untilMs: Infinity });
    return json;
  }
}
