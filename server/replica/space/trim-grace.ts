/**
 * Delays the deletion of reclaimed segments on this node while a reader or a follower is still working through them.
 * A busy log is reclaimed within seconds of being written, and whatever is overtaken must start again from a snapshot.
 * The delay only saves work, so it ends when the reader stalls, time runs out or disk space gets short.
 */
import type { Clock } from '../../../common/clock.js';
import type { ReadPositions } from '../read/read-positions.js';
import { stalledMs } from '../read/read-positions.js';
import type { Store } from '../store.js';

const graceMsMax = 600_000;

export interface TrimGraceParts {
  readonly clock: Clock;
  readonly store: Store;
  readonly positions: ReadPositions;
  /** The least that a peer has on disk, of those that answer this leader; Infinity on a follower. */
  readonly matched: () => number;
  readonly freeBytes: () => number;
}

export class TrimGrace {
  readonly #parts: TrimGraceParts;
  #trim = { offset: 0, sinceMs: 0 };
  #peer = { offset: 0, movedMs: 0 };

  constructor(parts: TrimGraceParts) {
    this.#parts = parts;
  }

  /** Whether the committed trim to `offset` should wait. Call it repeatedly while it does. */
  delays(offset: number): boolean {
    const { clock, store, positions, matched, freeBytes } = this.#parts;
    const { log, committed } = store;
    if (committed.archive !== null || offset > (committed.space?.to ?? 0)) return false;
    const nowMs = clock.monotonicMs();
    if (this.#trim.offset !== offset) this.#trim = { offset, sinceMs: nowMs };
    if (this.#peer.offset !== matched()) this.#peer = { offset: matched(), movedMs: nowMs };
    if (nowMs - this.#trim.sinceMs >= graceMsMax || freeBytes() < log.endOffset - log.firstOffset)
      return false;
    const isPeerBehind = this.#peer.offset < offset && nowMs - this.#peer.movedMs < stalledMs;
    return isPeerBehind || positions.isAnyBetween(log.firstOffset, offset);
  }
}
