/**
 * The leader's share in an erasure: it starts a segment, and asks every machine for a snapshot after it. Reclaiming then removes
 * the log before that segment as usual. The demand is only in memory, and lapses unless the command repeats it.
 */
import type { Clock } from '../../../common/clock.js';
import type { Store } from '../store.js';
import type { Orderer } from '../write/orderer.js';

const lifetimeMs = 10_000;

interface Demand {
  readonly offset: number;
  /** Where the segment that was started for it begins. */
  readonly rollOffset: number;
  renewedMs: number;
  /** The cursors of the machines that have announced a snapshot since. */
  readonly announced: Set<string>;
}

export interface ErasureDemandParts {
  readonly clock: Clock;
  readonly store: Store;
  readonly orderer: Pick<Orderer, 'problem' | 'roll'>;
}

export class ErasureDemand {
  readonly #parts: ErasureDemandParts;
  #demand: Demand | undefined;

  constructor(parts: ErasureDemandParts) {
    this.#parts = parts;
  }

  /** The offset at or after which every machine is to have a snapshot. Undefined without a demand. */
  get snapshotFrom(): number | undefined {
    const demand = this.#demand;
    const { clock, store } = this.#parts;
    if (demand === undefined || clock.monotonicMs() - demand.renewedMs > lifetimeMs)
      return undefined;
    return store.log.segments.find((start) => start >= demand.offset) ?? demand.rollOffset;
  }

  /** Demands that the log begin at or after this offset. It has no effect unless this node leads. */
  renew(offset: number): void {
    const { clock, store, orderer } = this.#parts;
    if (orderer.problem !== undefined) return void (this.#demand = undefined);
    if (offset > store.endOffset || offset <= store.log.firstOffset) return;
    const renewedMs = clock.monotonicMs();
    if (
      this.#demand !== undefined &&
      this.snapshotFrom !== undefined &&
      offset <= this.#demand.offset
    )
      return void (this.#demand.renewedMs = renewedMs);
    this.#demand = { offset, rollOffset: store.endOffset, renewedMs, announced: new Set() };
    // The new batch also makes idle replicas report, and so learn of the demand.
    orderer.roll();
  }

  noteAnnounced(cursor: string): void {
    this.#demand?.announced.add(cursor);
  }

  isAnnounced(cursor: string): boolean {
    return this.#demand?.announced.has(cursor) === true;
  }
}
