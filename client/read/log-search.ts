/** Finds where a read with `since` or `last` begins, with a few small requests however long the log is. */
import type { Batch, BatchHeader } from '../../proto/batch.js';
import { batchEnd, pointAfter } from '../../proto/batch.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import { entriesOf } from '../../proto/entries.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Page, ReadRequest } from '../../proto/service.js';
import type { LogBounds, ReadableEnd, Route } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { isOldRecord } from '../../proto/machine-entries.js';
import { HistoryGuard } from './history-guard.js';
import { checkHeaderPage } from './page-checks.js';
import { readPage, verifyPage } from './pages.js';

/** The backward search doubles its step between these sizes. */
const stepBytesMin = 16 * 2 ** 10;
const stepBytesMax = 2 ** 20;

/** How long a lagging node may wait for a batch before the request is repeated. */
const lagWaitMs = 1000;

export interface LogSearchParts {
  readonly cluster: ClusterView;
  readonly bounds: LogBounds;
  readonly route: Route;
  /** The search covers the log up to this end, and fails with HISTORY_CHANGED in another lineage. */
  readonly known: ReadableEnd;
  readonly signal: AbortSignal;
}

export class LogSearch {
  readonly #parts: LogSearchParts;
  readonly #history: HistoryGuard;
  /** No entry lies at or after this offset. */
  readonly #dataEnd: number;
  /** The start of the log, as far as the requests have revealed it. */
  #firstOffset = 0;
  /** See `Page.recordsEnd`. */
  #recordsEnd = 0;

  constructor(parts: LogSearchParts) {
    const { lineage, dataEnd, end } = parts.known;
    this.#parts = parts;
    this.#history = new HistoryGuard(lineage);
    this.#dataEnd = dataEnd ?? end;
  }

  /** Returns the first retained offset. */
  async start(): Promise<number> {
    if (this.#parts.known.end > 0) await this.#headerAt(0);
    return this.#firstOffset;
  }

  /** Returns the offset before which all entries are older than `timeMs`. Time never goes back in a log. */
  async since(timeMs: number): Promise<number> {
    let [low, high] = [0, this.#dataEnd];
    while (low < high) {
      const header = await this.#headerAt(Math.floor((low + high) / 2));
      if (header === undefined) low = this.#firstOffset;
      else if (header.timeMs < timeMs) low = batchEnd(header);
      else high = header.offset;
    }
    return low;
  }

  /** Returns the offset of the first of the last `count` entries before `to`, or the start of the log. */
  async last(count: number, to: number): Promise<number> {
    let missing = count;
    let before = Math.min(to, this.#dataEnd);
    let stepBytes = stepBytesMin;
    while (before > this.#firstOffset) {
      const batches = await this.#batchesBetween(before - stepBytes, before);
      for (const batch of batches.toReversed()) {
        const entries = batch.header.kind === 'data' ? [...entriesOf(batch)] : [];
        const counted = entries.filter(
          (entry) => entry.offset < to && !isOldRecord(entry, this.#recordsEnd),
        );
        const found = counted.at(-missing);
        if (found !== undefined) return found.offset;
        missing -= counted.length;
        before = batch.header.offset;
      }
      stepBytes = Math.min(2 * stepBytes, stepBytesMax);
    }
    return this.#firstOffset;
  }

  /** Returns a point that identifies the history before `offset`; undefined if none of that is retained. */
  async pointAt(offset: number): Promise<ChainPoint | undefined> {
    const header = offset > this.#firstOffset ? await this.#headerAt(offset - 1) : undefined;
    return header && pointAfter(header);
  }

  /** Returns the retained batches that overlap the range. */
  async #batchesBetween(from: number, to: number): Promise<Batch[]> {
    const pages: Batch[][] = [];
    for (let offset = Math.max(from, this.#firstOffset); offset < to;) {
      const page = await this.#batchesAt(offset, to - offset);
      const last = page.at(-1);
      offset = last === undefined ? this.#firstOffset : batchEnd(last.header);
      pages.push(page);
    }
    return pages.flat();
  }

  async #batchesAt(offset: number, limit: number): Promise<Batch[]> {
    const page = await this.#pageAt({ offset, limit });
    return page === undefined ? [] : verifyPage(page, offset);
  }

  async #headerAt(offset: number): Promise<BatchHeader | undefined> {
    const page = await this.#pageAt({ offset, limit: 1, isHeaderOnly: true });
    return page && checkHeaderPage(page, offset);
  }

  /** Returns the page at a committed offset, or undefined if the offset is trimmed. */
  async #pageAt(wanted: Omit<ReadRequest, 'waitMs'>): Promise<Page | undefined> {
    const { cluster, bounds, route, signal } = this.#parts;
    const request = { ...wanted, waitMs: lagWaitMs, isLookup: true };
    try {
      for (;;) {
        const page = await readPage(cluster, bounds, request, route, signal);
        this.#history.checkRequired(page.lineage, wanted.offset);
        this.#recordsEnd = Math.max(this.#recordsEnd, page.recordsEnd ?? 0);
        if (page.batches.length > 0) return page;
      }
    } catch (error) {
      const { code, firstOffset } = asLogLogError(error);
      if (code !== 'OFFSET_TRIMMED' || firstOffset === undefined) throw error;
      this.#firstOffset = Math.max(this.#firstOffset, firstOffset);
      return undefined;
    }
  }
}
