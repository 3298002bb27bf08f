/** Keeps a reader from continuing in another history after the cluster was restored or recovered. */
import type { Batch, Chain } from '../../proto/batch.js';
import { nextChain } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { lineagesDiffer } from '../../proto/service.js';

export class HistoryGuard {
  /** The only lineage that the caller accepts, if it named one. */
  readonly #required: number | undefined;
  /** Lineage of the last accepted page. */
  #lineage: number | undefined;
  /** Hash chain value of the last accepted batch. */
  #chain: Chain | undefined;

  constructor(required: number | undefined) {
    this.#required = required;
  }

  /** Throws HISTORY_CHANGED if the caller named another lineage. */
  checkRequired(lineage: number | undefined, offset: number): void {
    if (lineagesDiffer(this.#required, lineage)) throw changed(offset, this.#required, lineage);
  }

  /**
   * Throws HISTORY_CHANGED unless the page at `offset` continues the previous ones. A new lineage is
   * accepted if the hash chain proves that it contains everything read so far.
   */
  accept(lineage: number | undefined, batches: readonly Batch[], offset: number): void {
    this.checkRequired(lineage, offset);
    if (offset > 0 && lineagesDiffer(this.#lineage, lineage)) {
      const [first] = batches;
      if (first === undefined) return;
      const continues =
        this.#chain !== undefined &&
        nextChain(this.#chain, first.headerBytes) === first.header.chain;
      if (!continues) throw changed(offset, this.#lineage, lineage);
    }
    this.#lineage = lineage ?? this.#lineage;
    this.#chain = batches.at(-1)?.header.chain ?? this.#chain;
  }

  /** Throws HISTORY_CHANGED unless the lineage is unchanged. The hash chain proves nothing across a gap. */
  skip(lineage: number | undefined, offset: number): void {
    this.checkRequired(lineage, offset);
    if (lineagesDiffer(this.#lineage, lineage)) throw changed(offset, this.#lineage, lineage);
    this.#chain = undefined;
  }
}

function changed(offset: number, expected?: number, found?: number): LogLogError {
  const message =
    `offset ${offset} belongs to lineage ${expected}, but the log has lineage ${found}: the cluster ` +
    'was restored or recovered; discard the state derived from the log and read it from the start';
  return new LogLogError('HISTORY_CHANGED', message);
}
