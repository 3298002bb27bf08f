/** The loop that renews the lease of a tenure, saves its progress, and notices a handler that hangs. */
import { formatElapsed } from '../../common/wording.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Clock } from '../../common/clock.js';
import type { CursorLease } from './cursor-lease.js';
import type { LeaseReply, Place } from './source.js';
import type { Tenure } from './tenure.js';

/** Leaves a save 200 ms to commit, so that a crash repeats at most a second of work. */
const renewalMsMax = 800;

/** One attempt that takes this long is reported. */
const hangMs = 60_000;

export interface RenewalParts<At extends Place> {
  readonly clock: Clock;
  readonly lease: CursorLease<At>;
  /** The configured length of the lease. */
  readonly leaseMs: number;
  /** Names the cursor in errors. */
  readonly title: string;
  /** Whether an error ends the tenure. */
  readonly isFinal: (error: LogLogError) => boolean;
  readonly report: (error: unknown) => void;
}

/** Continues while a stopped consumer waits for its handler. Resolves with the reply that shows that the tenure is over. */
export async function renew<At extends Place>(
  tenure: Tenure<At>,
  parts: RenewalParts<At>,
): Promise<LeaseReply<At>> {
  const { clock, lease, isFinal, report } = parts;
  const renewalMs = Math.min(renewalMsMax, parts.leaseMs / 4);
  const checkHandler = hangDetector(tenure, parts);
  for (let [delayMs, isRefused] = [renewalMs, false]; ;) {
    await tenure.untilSaveIsDue(delayMs);
    checkHandler();
    const dueMs = clock.monotonicMs() + renewalMs;
    const reply = await lease.renew(tenure, tenure.ended).catch((error: unknown) => {
      if (tenure.ended.aborted || isFinal(asLogLogError(error))) throw error;
      if (!isRefused) report(error);
    });
    isRefused = reply === undefined;
    delayMs = Math.max(0, dueMs - clock.monotonicMs());
    if (reply === undefined) continue;
    if (!tenure.accept(reply)) return reply;
    tenure.extend(reply);
  }
}

/** Sampling the attempt saves the deliveries a clock read for each entry. */
function hangDetector<At extends Place>(
  tenure: Tenure<At>,
  { clock, title, report }: RenewalParts<At>,
): () => void {
  let seen = { offset: tenure.handling, attempts: 0, sinceMs: 0, isReported: false };
  return () => {
    const [{ handling: offset, attempts }, nowMs] = [tenure, clock.monotonicMs()];
    if (offset !== seen.offset || attempts !== seen.attempts)
      seen = { offset, attempts, sinceMs: nowMs, isReported: false };
    if (offset === undefined || seen.isReported || nowMs - seen.sinceMs < hangMs) return;
    seen.isReported = true;
    const error = `the handler has been running for more than ${formatElapsed(hangMs)}`;
    tenure.failure = { offset, attempts: Math.max(1, attempts), error };
    report(
      new LogLogError(
        'DEADLINE',
        `${title} is waiting at ${offset}: ${error}; to abort such an attempt, set attemptMs`,
      ),
    );
  };
}
