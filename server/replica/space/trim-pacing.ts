/**
 * Backpressure for `retainBytes`. Each node reads the segments that it removes, so a fast writer can outrun
 * trimming. The leader pauses appends while any node keeps two segments more than the limit; a third segment
 * covers preallocation and the batches in flight.
 *
 * Only nodes that were within the limit before are waited for. A node that is catching up, or a limit that was
 * just lowered, does not pause appends.
 */
import type { Clock, Timer } from '../../../common/clock.js';
import type { NodeReport } from '../../peers/peer-messages.js';
import type { NodeId } from '../../raft/types.js';
import type { Store } from '../store.js';

/** A node that takes longer to trim is ignored until it is within the limit again. */
const pauseMsMax = 3000;

export interface TrimPacingParts {
  readonly id: NodeId;
  readonly retainBytes: number;
  readonly clock: Clock;
  readonly store: Store;
  /** The latest report of each connected peer. */
  readonly reports: ReadonlyMap<NodeId, NodeReport>;
  /** Whether retention keeps more than the limit on purpose, for example for a cursor. */
  readonly isDeferred: () => boolean;
  readonly onResume: () => void;
}

export class TrimPacing {
  readonly #parts: TrimPacingParts;
  /** The first offset of each node that is waited for. */
  readonly #paced = new Map<NodeId, number>();
  #lowestFirstOffset = Infinity;
  #timeout: Timer | null = null;

  constructor(parts: TrimPacingParts) {
    this.#parts = parts;
  }

  /** Whether appends must wait for `onResume`. */
  mustPause(): boolean {
    if (!this.#isBehind(this.#lowestFirstOffset) || this.#parts.isDeferred()) return false;
    this.#timeout ??= this.#parts.clock.after(pauseMsMax, () => this.review(true));
    return true;
  }

  /** Call when the first offset of a node, the connected peers or `isDeferred` may have changed. */
  review(givesUp: boolean = this.#parts.isDeferred()): void {
    const { id: ownId, store, reports, onResume } = this.#parts;
    const previous = new Set(givesUp ? [] : this.#paced.keys());
    this.#paced.clear();
    for (const [id, { firstOffset }] of [...reports, [ownId, store.log] as const]) {
      if (firstOffset === undefined) continue;
      if (previous.has(id) || !this.#isBehind(firstOffset)) this.#paced.set(id, firstOffset);
    }
    this.#lowestFirstOffset = Math.min(...this.#paced.values());
    if (this.#timeout === null || this.#isBehind(this.#lowestFirstOffset)) return;
    this.stop();
    onResume();
  }

  stop(): void {
    this.#timeout?.cancel();
    this.#timeout = null;
  }

  #isBehind(firstOffset: number): boolean {
    const { store, retainBytes } = this.#parts;
    const { endOffset, durableOffset, files, log } = store;
    if (endOffset - firstOffset <= retainBytes + 2 * files.format.segmentBytesMax) return false;
    // The newest segment always stays, and a single batch can make it larger than the limit.
    return durableOffset < endOffset || firstOffset < (log.segments.at(-1) ?? 0);
  }
}
