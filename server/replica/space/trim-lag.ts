/**
 * Tells when a node keeps trimmed segments on a disk that is getting full, usually for a replica or follower that is
 * catching up (trim-grace.ts). Those are no faster than writers at full speed. If the disk fills first, they lose their
 * position and start again, perhaps forever, so machines slow their writes down meanwhile (machine/space/admission.ts).
 */
import type { Clock } from '../../../common/clock.js';
import { isGettingFull } from '../../../proto/space.js';
import type { Store } from '../store.js';
import type { Capacity } from './capacity.js';
import type { Trimmer } from './trimmer.js';

/** A node that is late for longer no longer slows the others down. */
const lagMsMax = 60_000;

/** Any trim takes a moment. A node is late once the log has grown by this share of a segment in the meantime. */
const toleratedShare = 1 / 4;

export interface TrimLagParts {
  readonly clock: Clock;
  readonly store: Store;
  readonly trimmer: Pick<Trimmer, 'firstOffset'>;
  readonly capacity: Pick<Capacity, 'report' | 'reports'>;
}

export class TrimLag {
  readonly #parts: TrimLagParts;
  /** The lowest first offset of a late node, with the end of the log and the time when that was first seen. */
  #late: { readonly firstOffset: number; readonly end: number; readonly atMs: number } | undefined;

  constructor(parts: TrimLagParts) {
    this.#parts = parts;
  }

  /** Whether writes should slow down. Call it regularly while the log grows. */
  check(): boolean {
    const { clock, store, trimmer, capacity } = this.#parts;
    const { endOffset: end } = store;
    const offsets = [capacity.report, ...capacity.reports.values()].flatMap(
      ({ firstOffset = Infinity, freeBytes = Infinity }) =>
        firstOffset < trimmer.firstOffset && isGettingFull(freeBytes, end - firstOffset)
          ? [firstOffset]
          : [],
    );
    if (offsets.length === 0) return false;
    const firstOffset = Math.min(...offsets);
    const nowMs = clock.monotonicMs();
    if (this.#late?.firstOffset !== firstOffset) this.#late = { firstOffset, end, atMs: nowMs };
    const toleratedBytes = toleratedShare * store.files.format.segmentBytesMax;
    return end - this.#late.end >= toleratedBytes && nowMs - this.#late.atMs < lagMsMax;
  }
}
