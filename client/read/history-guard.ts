/** Keeps a reader from continuing in another history after the cluster was restored, recovered or reverted. */
import type { Batch } from '../../proto/batch.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import { adjoins, pointAfter } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { lineagesDiffer } from '../../proto/lineage.js';
import { lostHistoryRemedy } from '../../proto/position.js';
import type { BasePiece } from '../../proto/service.js';

export class HistoryGuard {
  /** The only lineage that the caller accepts, if it named one. */
  readonly #required: number | undefined;
  /** Lineage of the last accepted page. */
  #lineage: number | undefined;
  /** The end of the last accepted batch, or the point that the caller has given. */
  #point: ChainPoint | undefined;
  /** The end of the last accepted batch with entries. Unlike `#point`, it can still be verified after a trim. */
  #dataPoint: ChainPoint | undefined;
  /** Set until a new stream has delivered a batch. Within one stream, the history cannot change. */
  #isReconnected: boolean;

  /** `point` must adjoin the first batch. `dataPoint` is that of the caller's position. */
  constructor(required: number | undefined, point?: ChainPoint, dataPoint?: ChainPoint) {
    this.#required = required;
    this.#dataPoint = dataPoint;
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
   * accepted if the hash chain proves that it contains everything read so far. Only the batches of `edgesOf` matter.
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
    const data = batches.findLast(({ header }) => header.kind === 'data');
    if (data !== undefined) this.#dataPoint = data === last ? this.#point : pointAfter(data.header);
  }

  /**
   * Throws HISTORY_CHANGED unless a gap without entries continues the previous pages. The hash chain proves nothing across
   * a gap, so the lineage must be unchanged, and the last entries in `base` must be the last that were read.
   */
  skip(lineage: number, offset: number, base?: BasePiece): void {
    this.checkRequired(lineage, offset);
    if (lineagesDiffer(this.#lineage, lineage)) throw changed(offset, this.#lineage, lineage);
    if (this.#dataPoint && base && hasOtherEntries(base, this.#dataPoint)) throw reverted(offset);
    this.#point = undefined;
  }
}

/** The data point of a base lies after its last entries if an earlier release wrote those, and then proves nothing. */
function hasOtherEntries({ dataEnd = 0, dataPoint }: BasePiece, read: ChainPoint): boolean {
  if (dataEnd > read.end) return true;
  return dataPoint !== undefined && dataPoint.end <= read.end && dataPoint.chain !== read.chain;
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
