/** What an append returns. */
import { formatPosition } from '../../proto/position.js';

/** The result of `client.append`: where the entries are in the log. */
export interface Appended {
  /** The offset of the first entry. */
  readonly offset: number;
  /** The end offset of the batch, which concurrent calls can share. */
  readonly end: number;
  /** The offset of each entry, in order. */
  readonly offsets: readonly number[];
  /** True if an earlier append with this idempotency key already stored the entries. */
  readonly existing: boolean;
  /**
   * The position of the last entry of this call. Pass it as `expect` to append only if nothing else has been appended since. It
   * is a getter, so `JSON.stringify` includes it, but a spread or `structuredClone` does not.
   */
  readonly position: string;
}

/** A committed batch. */
export interface ProvenBatch {
  readonly logId: string;
  readonly offset: number;
  readonly end: number;
  readonly proof: string;
}

export class AppendedEntries implements Appended {
  declare readonly offset: number;
  declare readonly end: number;
  declare readonly offsets: readonly number[];
  declare readonly existing: boolean;
  readonly #batch: ProvenBatch;
  readonly #entriesEnd: number;

  constructor(
    batch: ProvenBatch,
    offsets: readonly number[],
    entriesEnd: number,
    existing: boolean,
  ) {
    this.offset = offsets[0] ?? entriesEnd;
    this.end = batch.end;
    this.offsets = offsets;
    this.existing = existing;
    this.#batch = batch;
    this.#entriesEnd = entriesEnd;
  }

  get position(): string {
    return formatPosition(this.#batch.logId, this.#entriesEnd, this.#batch.proof);
  }

  toJSON(): object {
    const { offset, end, offsets, existing, position } = this;
    return { offset, end, offsets, existing, position };
  }
}
