/** Repeats the deliveries of one tenure after failures, and after changes of its checkpoint. */
import { Scope, sleep, timeoutMsMax } from '../../common/call-scope.js';
import { describeFailure } from '../../common/failure-text.js';
import { reportLengthMax } from '../../proto/cursor-lease.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { maskSecrets } from '../../proto/mask-secrets.js';
import type { SavedPosition } from './checkpoints.js';
import type { DeliveryParts } from './deliveries.js';
import { Deliveries, FailedAttempt } from './deliveries.js';
import type { Attempt, Place } from './source.js';
import type { Tenure } from './tenure.js';

const doublingsMax = 6;

export interface RetryParts<At extends Place, Delivery extends Attempt> extends DeliveryParts<
  At,
  Delivery
> {
  readonly backoffMs: number;
  /** After so many failures in a row, the last error ends the consumer. */
  readonly failuresMax: number;
  /** Whether an error of a read ends the tenure. */
  readonly isFinal: (error: LogLogError) => boolean;
  /** Called before the entries are read from the last one that is done. */
  readonly onRead: (() => void) | undefined;
  readonly report: (error: unknown, delivery?: Delivery) => void;
}

/** Resolves at `to`. Rejects with the reason of the signal, a final error of a read, or the last `FailedAttempt`. */
export async function deliver<At extends Place, Delivery extends Attempt>(
  tenure: Tenure<At>,
  parts: RetryParts<At, Delivery>,
  signal: AbortSignal,
): Promise<void> {
  const { source, saved } = parts;
  if (saved === undefined) return new Retries(tenure, parts, signal).run();
  for (;;) {
    const scope = new Scope(source.environment.clock, 'delivering', {}, signal);
    const changed = new LogLogError('CANCELLED', 'the checkpoint has changed');
    saved.untilChanged(scope.signal).then(
      () => scope.abort(changed),
      () => {},
    );
    try {
      return await new Retries(tenure, parts, scope.signal).run();
    } catch (error) {
      if (scope.reason !== changed) throw error;
    } finally {
      scope.abort(changed);
    }
  }
}

class Retries<At extends Place, Delivery extends Attempt> {
  readonly #tenure: Tenure<At>;
  readonly #parts: RetryParts<At, Delivery>;
  readonly #signal: AbortSignal;
  /** The failures since the tenure was last at another place. */
  #failures: { readonly at: At; readonly count: number } | undefined;

  constructor(tenure: Tenure<At>, parts: RetryParts<At, Delivery>, signal: AbortSignal) {
    this.#tenure = tenure;
    this.#parts = parts;
    this.#signal = signal;
  }

  async run(): Promise<void> {
    const [tenure, signal] = [this.#tenure, this.#signal];
    const { source, saved, onRead, isFinal } = this.#parts;
    const deliveries = new Deliveries(tenure, this.#parts, signal);
    for (;;) {
      const { aborts } = tenure;
      try {
        if (saved !== undefined) await this.#load(saved);
        onRead?.();
        if (await deliveries.run()) return;
      } catch (cause) {
        if (cause instanceof FailedAttempt) {
          const failed = cause as FailedAttempt<At, Delivery>;
          // A handler that gives up at its signal has not failed.
          const isAborted =
            tenure.aborts !== aborts && (failed.entry?.delivery.signal.aborted ?? true);
          if (!isAborted) await this.#backOff(failed, true);
        } else {
          const error = source.explained(asLogLogError(cause));
          if (signal.aborted || isFinal(error)) throw error;
          await this.#backOff(new FailedAttempt(error), false);
        }
      }
      signal.throwIfAborted();
    }
  }

  /** A position that the source lacks is a failure like an outage of the database, because an operator can repair both. */
  async #load(saved: SavedPosition<At>): Promise<void> {
    try {
      this.#tenure.restartAt(await saved.load(this.#signal));
    } catch (error) {
      if (this.#signal.aborted) throw error;
      throw new FailedAttempt(
        error instanceof LogLogError ? this.#parts.source.explained(error) : error,
      );
    }
  }

  /** Records and reports a failure, and waits until the next attempt is due. `isAttempt` is false for a read. */
  async #backOff(failed: FailedAttempt<At, Delivery>, isAttempt: boolean): Promise<void> {
    const [tenure, { entry, cause }] = [this.#tenure, failed];
    const { source, backoffMs, failuresMax, report } = this.#parts;
    const count = this.#failures?.at === tenure.done ? this.#failures.count + 1 : 1;
    this.#failures = { at: tenure.done, count };
    const isGeneral = entry === undefined && (isAttempt || !source.skipsUnreadable);
    if (!this.#signal.aborted) {
      tenure.failure = {
        offset: entry?.offset ?? tenure.done,
        attempts: Math.max(count, entry?.delivery.attempt ?? 0),
        error: maskSecrets(describeFailure(cause, reportLengthMax)).toWellFormed(),
        ...(isGeneral && { isGeneral }),
      };
    }
    if (count >= failuresMax) throw failed;
    report(cause, entry?.delivery);
    const delayMs = backoffMs * 2 ** Math.min(count - 1, doublingsMax);
    await sleep(source.environment.clock, Math.min(delayMs, timeoutMsMax), this.#signal);
  }
}
