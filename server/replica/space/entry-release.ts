/**
 * Prepares the trim that deletes an application's entry from a log with state machines; only an operator orders it.
 * The trim needs a segment that starts after the entry, and a snapshot of every machine from there on. Machines write
 * few snapshots while an entry holds the log, so the leader asks for them. The request is kept in memory: after a change
 * of leader, the operator repeats it.
 */
import type { ReclaimReply } from '../../../proto/space.js';
import type { Archiver } from '../archiving/archiver.js';
import type { Store } from '../store.js';
import type { Orderer } from '../write/orderer.js';
import type { Reclaimer } from './reclaimer.js';
import type { RetentionLimits } from './retention-limits.js';

export interface EntryReleaseParts {
  readonly store: Store;
  readonly orderer: Pick<Orderer, 'space' | 'roll'>;
  readonly limits: Pick<RetentionLimits, 'hasAny'>;
  readonly archiver: Pick<Archiver, 'isEnabled'>;
  readonly reclaimer: Pick<Reclaimer, 'findApplicationEntry'>;
}

export class EntryRelease {
  readonly #parts: EntryReleaseParts;
  /** The start of the segment at which the log is to begin; 0 before any request. */
  #trimOffset = 0;

  constructor(parts: EntryReleaseParts) {
    this.#parts = parts;
  }

  /** Whether the trim waits for a snapshot of the machine whose cursor is at this offset. */
  awaitsSnapshot(position: number): boolean {
    return position < this.#trimOffset;
  }

  /** Repeated calls for the same entry cause no further snapshots. Requires the policy `reclaim`. */
  async prepare(): Promise<ReclaimReply> {
    const { store, orderer, limits, archiver, reclaimer } = this.#parts;
    const entryOffset = limits.hasAny ? undefined : await reclaimer.findApplicationEntry();
    if (entryOffset === undefined) return {};
    if (archiver.isEnabled) return { entryOffset };
    const lowest = Math.min(...store.committed.cursors.values());
    const passed = store.log.segments.findLast((start) => start <= lowest) ?? 0;
    if (this.#trimOffset <= entryOffset) this.#trimOffset = passed;
    if (this.#trimOffset <= entryOffset) {
      orderer.roll();
      // This batch is committed after the roll. Idle replicas also answer it with a report.
      await orderer.space({ from: 0, to: 0, reclaims: true, ...store.tip.space });
      this.#trimOffset = store.log.segments.at(-1) ?? 0;
    }
    return { entryOffset, ...(this.#trimOffset > entryOffset && { trimOffset: this.#trimOffset }) };
  }
}
