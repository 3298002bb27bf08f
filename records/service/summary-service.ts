/** Answers `loglog status` and the node's metrics with a summary of its replica of the job store. */
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import { jobSummaryService } from '../../proto/job-summary.js';
import type { RelayHost } from '../../proto/relay.js';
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

/** Resolves with undefined if the log has no jobs machine, and must not create one. */
type FindReplica = () => Promise<SummarizedReplica | undefined>;

/** Serves until `closing` is aborted. */
export function serveSummaries(
  relays: RelayHost | undefined,
  clock: Clock,
  closing: AbortSignal,
  findReplica: FindReplica,
): void {
  if (relays === undefined) return;
  const summaries = new Summaries(clock);
  const unregister = relays.register(jobSummaryService, async ({ log, right }) => {
    // The node has checked the permission that the call names, on the log that it names.
    if (log !== undefined || right !== 'read')
      throw new LogLogError('INVALID_ARGUMENT', 'the summary of jobs is a read of the default log');
    const replica = await findReplica();
    if (replica === undefined) return Buffer.from('null');
    // A node that is cut off must not present its old state as current.
    await replica.machine.barrier({ timeoutMs: barrierTimeoutMs });
    return Buffer.from(await summaries.jsonOf(replica));
  });
  closing.addEventListener('abort', unregister, { once: true });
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
