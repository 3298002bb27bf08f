/**
 * The time of new batches. The date of an entry is final, and time in the log never goes back, so one leader
 * whose clock is a year ahead would date everything that follows to that moment. A leader therefore compares
 * its clock with those of the others, which report theirs every second, and stays within `apartMsMax` of the
 * time that a majority has reached. Nothing depends on how long ago the last batch was, so a cluster that was
 * down for a year resumes with the right time.
 *
 * A single node has no peers to compare with, and uses its own clock. Comparing that with the monotonic clock
 * would not do: after a machine has slept, a right clock looks as if it had jumped.
 */
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import type { TimeMessage } from '../peers/peer-messages.js';
import type { NodeId } from '../raft/types.js';

/** Clocks that are synchronised differ by much less, and messages take less. */
export const apartMsMax = 10_000;

type Problem = 'none' | 'apart' | 'behind';

export class ClusterClock {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #nodesCount: () => number;
  /** How far the clock of each peer is ahead of this node's monotonic time. */
  readonly #leadsMs = new Map<NodeId, number>();
  /** What has been logged. */
  #problem: Problem = 'none';

  constructor(clock: Clock, logger: Logger, nodesCount: () => number) {
    this.#clock = clock;
    this.#logger = logger;
    this.#nodesCount = nodesCount;
  }

  /** What this node tells its peers. */
  get message(): TimeMessage {
    return { type: 'time', term: 0, wallMs: this.#clock.wallMs() };
  }

  /** Records a peer's wall-clock time. */
  heard(peer: NodeId, wallMs: number): void {
    this.#leadsMs.set(peer, wallMs - this.#clock.monotonicMs());
  }

  /** The cluster's time, regardless of the timestamps in the log. */
  nowMs(): number {
    const ownMs = this.#clock.wallMs();
    return near(this.#reachedMs(ownMs), ownMs);
  }

  /** The timestamp for a batch that follows one with the timestamp `lastMs`. */
  next(lastMs: number): number {
    const ownMs = this.#clock.wallMs();
    const reachedMs = this.#reachedMs(ownMs);
    const nowMs = near(reachedMs, ownMs);
    if (nowMs !== ownMs) this.#report('apart', ownMs - reachedMs);
    else if (lastMs > nowMs + apartMsMax) this.#report('behind', nowMs - lastMs);
    else this.#problem = 'none';
    return Math.max(nowMs, lastMs);
  }

  /** What the clocks of a majority have reached, or all that are known while those are fewer. */
  #reachedMs(ownMs: number): number {
    const monotonicMs = this.#clock.monotonicMs();
    const times = [ownMs];
    for (const leadMs of this.#leadsMs.values()) times.push(monotonicMs + leadMs);
    times.sort((a, b) => b - a);
    return times[Math.min(this.#nodesCount() >>> 1, times.length - 1)] ?? ownMs;
  }

  #report(problem: Exclude<Problem, 'none'>, aheadMs: number): void {
    if (this.#problem === problem) return;
    this.#problem = problem;
    const message =
      problem === 'apart'
        ? 'clock skew detected; timestamping entries with the time of the other nodes'
        : 'the clock is behind the last entry; reusing its timestamp until the clock catches up';
    const reason = 'no lock, lease or stream expires until then; if this clock is slow, correct it';
    this.#logger.warn(
      { aheadMs: Math.round(aheadMs), ...(problem === 'behind' && { reason }) },
      message,
    );
  }
}

/** This node's time, clamped to within `apartMsMax` of the majority's. */
function near(reachedMs: number, ownMs: number): number {
  return Math.round(Math.min(Math.max(ownMs, reachedMs - apartMsMax), reachedMs + apartMsMax));
}
