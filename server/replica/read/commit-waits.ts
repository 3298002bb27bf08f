/** Callbacks that wait on the leader until an offset is committed. Most are acknowledgements. */
import type { Clock } from '../../../common/clock.js';
import type { Histogram, Metrics } from '../../../common/metrics.js';
import type { LogLogError } from '../../../proto/errors.js';

interface Waiting {
  readonly end: number;
  readonly sinceMs: number;
  /** Called with an error if this node will not learn of the commit. */
  readonly done: (problem?: LogLogError) => void;
}

export class CommitWaits {
  readonly #clock: Clock;
  readonly #duration: Histogram;
  /** Ascending by `end`. */
  #waiting: Waiting[] = [];
  #failed = 0;

  constructor(clock: Clock, metrics: Metrics) {
    this.#clock = clock;
    this.#duration = metrics.histogram({
      name: 'server_commit_duration_seconds',
      help: 'Commit latency on the leader, for the slowest append of each group commit.',
    });
    metrics.gauge(
      { name: 'server_proposals_pending', help: 'Appends waiting for a quorum.' },
      () => this.#waiting.length,
    );
    metrics.total(
      {
        name: 'server_proposals_failed_total',
        help: 'Appends that were uncommitted when this node lost leadership.',
      },
      () => this.#failed,
    );
  }

  get count(): number {
    return this.#waiting.length;
  }

  /** `end` must not be less than that of any earlier call. */
  add(end: number, done: Waiting['done']): void {
    this.#waiting.push({ end, sinceMs: this.#clock.monotonicMs(), done });
  }

  committed(offset: number): void {
    let count = 0;
    for (const { end } of this.#waiting) {
      if (end > offset) break;
      count += 1;
    }
    const committed = this.#waiting.splice(0, count);
    const [oldest] = committed;
    if (oldest !== undefined) this.#duration.observe(this.#clock.monotonicMs() - oldest.sinceMs);
    for (const { done } of committed) done();
  }

  fail(problem: LogLogError): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#failed += waiting.length;
    for (const { done } of waiting) done(problem);
  }
}
