/** Deletes the log that a peer's base has replaced (log/previous-log.ts), once the new one can rebuild every machine. */
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { isCatchingUp } from '../../log/machine-coverage.js';
import type { Store } from '../store.js';

/** A disk that is full for less than this may have space again without the previous log. */
const fullMsMin = 10_000;

export interface PreviousLogKeeperParts {
  readonly clock: Clock;
  readonly store: Store;
  /** Whether a leader has the log, and this node lacks the disk space to copy it. */
  readonly isStuck: () => boolean;
  readonly logger: Logger;
  readonly onFailed: (error: unknown) => void;
}

export class PreviousLogKeeper {
  readonly #parts: PreviousLogKeeperParts;
  /** The log has every snapshot up to this offset, which may not be durable yet. */
  #completeOffset = Infinity;
  #stuckSinceMs = Infinity;

  constructor(parts: PreviousLogKeeperParts) {
    this.#parts = parts;
  }

  /** Called every second. */
  tick(): void {
    const { clock, store, isStuck, onFailed } = this.#parts;
    const { log, committed, hasPrevious } = store;
    const isComplete =
      hasPrevious && log.segments.length > 0 && !isCatchingUp(committed, log.firstOffset);
    const isOutdated = !isComplete || this.#completeOffset <= log.firstOffset;
    this.#completeOffset = isOutdated
      ? Infinity
      : Math.min(this.#completeOffset, committed.endOffset);
    const nowMs = clock.monotonicMs();
    this.#stuckSinceMs = hasPrevious && isStuck() ? Math.min(this.#stuckSinceMs, nowMs) : Infinity;
    if (this.#completeOffset > store.durableOffset) {
      // A node that never catches up protects less than an outdated log does. Its stores still have the old state.
      if (nowMs - this.#stuckSinceMs < fullMsMin) return;
      this.warnOfLoss();
    }
    store.removePrevious().catch(onFailed);
  }

  warnOfLoss(): void {
    this.#parts.logger.warn(
      {},
      'the disk cannot hold two logs; deleting the old one before the new one is complete',
    );
  }
}
