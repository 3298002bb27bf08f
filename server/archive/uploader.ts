/**
 * Copies the local log to the archive: complete segments, and tails for the batches after them.
 *
 * Only committed bytes are uploaded, so within one history a name determines its content. A deposed leader can
 * therefore keep uploading without harm, and its successor learns the progress from a listing that it has audited.
 */
import { assert } from '../../proto/errors.js';
import type { Inventory } from './inventory.js';
import type { LocalPart } from './local-part.js';
import type { Run } from './verified-run.js';
import { putSegment } from './verified-run.js';

/** More tails of one segment are replaced by a single one, which bounds the requests of a restore. */
export const tailObjectsMax = 256;

export class Uploader {
  readonly inventory: Inventory;
  readonly #local: LocalPart;
  #segmentsEnd: number;
  #endOffset = 0;
  #tailCount = 0;

  /** `from` is the offset of the first segment that stays on the disk. `inventory` has passed `auditLocalPart`. */
  constructor(inventory: Inventory, local: LocalPart, from: number) {
    this.inventory = inventory;
    this.#local = local;
    this.#segmentsEnd = from;
    this.#skipUploaded();
  }

  /** The end of the contiguous uploaded segments. Nothing after it may be removed from a disk. */
  get segmentsEnd(): number {
    return this.#segmentsEnd;
  }

  /** The end of the contiguous segments and tails. */
  get endOffset(): number {
    return this.#endOffset;
  }

  /**
   * A segment is complete once the first batch of the next one is committed. Until then, another leader may
   * replace that batch with a smaller one that still fits.
   */
  get hasCompleteSegment(): boolean {
    const { log, readableOffset } = this.#local;
    return (log.segments.findLast((base) => base < readableOffset) ?? 0) > this.#segmentsEnd;
  }

  /** Requires `hasCompleteSegment`. */
  async uploadSegment(): Promise<void> {
    const run = await this.#read(this.#segmentsEnd);
    await putSegment(this.inventory, this.#local.format, run);
    this.#segmentsEnd = run.end.offset;
    this.#skipUploaded();
  }

  /** Uploads what follows `endOffset` in an incomplete segment. Requires that something does. */
  async uploadTail(): Promise<void> {
    const isMerged = this.#tailCount >= tailObjectsMax;
    const { start, end, parts } = await this.#read(isMerged ? this.#segmentsEnd : this.#endOffset);
    assert(end.offset > this.#endOffset, 'a tail extends the archive');
    await this.inventory.put(this.inventory.bucket.names.tail(start.offset, end.offset), parts);
    this.#tailCount = isMerged ? 1 : this.#tailCount + 1;
    this.#endOffset = end.offset;
  }

  #skipUploaded(): void {
    const boundaries = new Set(this.#local.log.segments);
    for (;;) {
      const end = this.inventory.segmentEnd(this.#segmentsEnd);
      // An object of the wrong size is replaced.
      if (end === undefined || !boundaries.has(end)) break;
      this.#segmentsEnd = end;
    }
    this.#endOffset = this.#segmentsEnd;
    this.#tailCount = 0;
    for (const { offset, end, size } of this.inventory.all('tail')) {
      if (offset > this.#endOffset || end <= this.#endOffset || size !== end - offset) continue;
      this.#endOffset = end;
      this.#tailCount += 1;
    }
  }

  #read(from: number): Promise<Run> {
    return this.#local.readRun(this.#segmentsEnd, from, this.#local.readableOffset);
  }
}
