/** Keeps a reader from continuing in another history after the cluster was restored, recovered or reverted. */
import type { Batch } from '../../proto/batch.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import { adjoins, pointAfter } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { lineagesDiffer } from '../../proto/lineage.js';
import { lostHistoryRemedy } from '../../proto/position.js';

export class HistoryGuard {
  /** The only lineage that the caller accepts, if it named one. */
  readonly #required: number | undefined;
  /** Lineage of the last accepted page. */
  #lineage: number | undefined;
  /** The end of the last accepted batch, or the point that the caller has given. */
  #point: ChainPoint | undefined;
  /** Set until a new stream has delivered a batch. Within one stream, the history cannot change. */
  #isReconnected: boolean;

  /** `point` must adjoin the first batch. */
  constructor(required: number | undefined, point?: ChainPoint) {
    this.#required = required;
    this.#point = point;
    this.#isReconnected = point !== undefined;
  }

  /** Throws HISTORY_CHANGED if the caller named another lineage. */
  checkRequired(lineage: number, offset: number): void {
    if (lineagesDiffer(this.#required, lineage)) throw changed(offset, this.#required, lineage);
  }

  /** Reverting all nodes keeps the lineage, so only the hash chain reveals it. */
  reconnected(): void {
    this.#isReconnected = true;
  }

  /**
   * Throws HISTORY_CHANGED unless the page at `offset` continues the previous ones. A new lineage is
   * accepted if the hash chain proves that it contains everything read so far. Only the first and the last batch matter.
   */
  accept(lineage: number, batches: readonly Batch[], offset: number): void {
    this.checkRequired(lineage, offset);
    const [first] = batches;
    const point = this.#point;
    if (offset > 0 && lineagesDiffer(this.#lineage, lineage)) {
      if (first === undefined) return;
      if (point === undefined || !adjoins(first, point))
        throw changed(offset, this.#lineage, lineage);
    } else if (this.#isReconnected && first && point && !adjoins(first, point)) {
      throw reverted(offset);
    }
    this.#lineage = lineage;
    const last = batches.at(-1);
    if (last === undefined) return;
    this.#point = pointAfter(last.header);
    this.#isReconnected = false;
  }

  /** Throws HISTORY_CHANGED unless the lineage is unchanged. The hash chain proves nothing across a gap. */
  skip(lineage: number, offset: number): void {
    this.checkRequired(lineage, offset);
    if (lineagesDiffer(this.#lineage, lineage)) throw changed(offset, this.#lineage, lineage);
    this.#point = undefined;
  }
}

function changed(offset: number, expected: number | undefined, found: number): LogLogError {
  const message =
    `offset ${offset} belongs to lineage ${expected}, but the log has lineage ${found}: the cluster ` +
    `was restored or recovered; ${lostHistoryRemedy}`;
  return new LogLogError('HISTORY_CHANGED', message);
}

function reverted(offset: number): LogLogError {
  const message = `the log no longer has the entries that were read before offset ${offset}: its nodes were reverted to earlier copies; ${lostHistoryRemedy}`;
  return new LogLogError('HISTORY_CHANGED', message);
}
