/** Walks the batches of a segment from a known place and verifies each. */
import type { BatchHeader, Chain } from '../../proto/batch.js';
import { batchEnd, nextChain } from '../../proto/batch.js';
import { fieldAt } from '../../proto/batch-layout.js';
import { BatchReader, RunningChain } from '../../proto/batch-reader.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import { corrupt, fitsSegment, positionOf, segmentName } from './segment.js';
import type { SegmentWindow } from './segment-files.js';
import { unreadableReason } from './segment-files.js';
import type { LogPage } from './recent.js';

/** A boundary between two batches, with the chain value, term and time that the next batch must follow. */
export interface Place {
  readonly offset: number;
  readonly chain: Chain;
  readonly term: number;
  readonly timeMs: number;
}

/** Why the bytes at a place are not the next batch of this log. */
export type Damage =
  | { readonly type: 'header'; readonly reason: string }
  | { readonly type: 'body'; readonly reason: string; readonly header: BatchHeader }
  /** The header is valid, but belongs elsewhere. No torn write looks like that. */
  | { readonly type: 'misfit'; readonly reason: string };

export interface Scanned {
  /** The boundary after the last valid batch. */
  readonly place: Place;
  /** Undefined if the file ends with a batch. */
  readonly damage: Damage | undefined;
}

/** Gets each good batch, in order. It may keep the body. */
export type OnBatch = (header: BatchHeader, body: Buffer) => void;

/** Like `OnBatch`, but decodes only what it needs. It must neither move nor keep the reader. */
export type BatchVisitor = (batch: BatchReader) => void;

/**
 * Background work lets the event loop run after this many batches. A mebibyte can hold thousands of them, and
 * verifying those at once would delay every append by several milliseconds.
 */
export const batchesPerTurnMax = 256;

/** Called between two parts of a scan, with the size of the batches since the last call. */
export type Pause = (bytes: number) => Promise<void>;

/**
 * Reads batches from `from` to the end of the file, or to the first damage. It verifies digests, since a
 * checksum can be forged. That is cheap enough for each start, which reads little more than
 * `checkpointBytesMax` and the last segment. Throws FORMAT_UNKNOWN for a batch of a later version.
 * A scan in the background passes `pause`, which follows each read and each `batchesPerTurnMax` batches.
 */
export async function scanBatches(
  window: SegmentWindow,
  segmentBytesMax: number,
  from: Place,
  visit: BatchVisitor,
  pause?: Pause,
): Promise<Scanned> {
  const place = new RunningPlace(from);
  for (let count = headerBytes; ;) {
    const position = positionOf(window.baseOffset, place.offset);
    if (position === window.length) return { place: place.value, damage: undefined };
    const batch = new BatchReader(await window.bytesFrom(position, count));
    const isFileEnd = batch.bytes.length < count;
    count = headerBytes;
    let visits = 0;
    do {
      const damage = damageOf(batch, place, window, segmentBytesMax);
      if (damage === 'incomplete' && !isFileEnd) {
        // A body that only exceeds the buffer is read again with its header.
        count = batch.endAt - batch.at;
        break;
      }
      if (damage === 'incomplete') return { place: place.value, damage: truncated(batch) };
      if (damage !== undefined) return { place: place.value, damage };
      visit(batch);
      place.pass(batch);
      batch.advance();
      visits += 1;
    } while (batch.bodyAt <= batch.bytes.length && visits < batchesPerTurnMax);
    if (visits > 0) await pause?.(batch.at);
  }
}

/** Why the batch is not the one at `place`. `incomplete` means that the header is, but the buffer ends within the body. */
function damageOf(
  batch: BatchReader,
  place: RunningPlace,
  window: SegmentWindow,
  segmentBytesMax: number,
): Damage | 'incomplete' | undefined {
  const position = positionOf(window.baseOffset, place.offset);
  const invalid = batch.checkHeader();
  if (invalid !== undefined) {
    if (invalid.newerBytes !== undefined) throw fromLaterVersion(window, place, invalid.reason);
    const isReadable = window.isReadable(position, headerBytes);
    return { type: 'header', reason: isReadable ? invalid.reason : unreadableReason };
  }
  const reason = place.misfit(batch, window.baseOffset, segmentBytesMax);
  if (reason !== undefined) return { type: 'misfit', reason };
  if (batch.kind === 'unknown') {
    const kind = batch.bytes.readUInt8(batch.at + fieldAt.kind);
    throw fromLaterVersion(window, place, `unknown batch kind ${kind}`);
  }
  if (batch.endAt > batch.bytes.length) return 'incomplete';
  if (batch.hasDigest()) return undefined;
  const isReadable = window.isReadable(position + headerBytes, batch.bodyBytes);
  const wrong = isReadable ? 'body digest does not match' : unreadableReason;
  return { type: 'body', header: batch.header(), reason: wrong };
}

function truncated(batch: BatchReader): Damage {
  return { type: 'body', header: batch.header(), reason: 'body is truncated' };
}

function fromLaterVersion(
  { baseOffset }: SegmentWindow,
  { offset }: RunningPlace,
  reason: string,
): LogLogError {
  const where = `${segmentName(baseOffset)}, offset ${offset}`;
  return new LogLogError('FORMAT_UNKNOWN', `${where}: ${reason}; run a later version of LogLog`);
}

/** A `Place` that moves over batches without an allocation for each. */
export class RunningPlace {
  offset: number;
  term: number;
  timeMs: number;
  readonly #chain: RunningChain;

  constructor({ offset, chain, term, timeMs }: Place) {
    this.offset = offset;
    this.term = term;
    this.timeMs = timeMs;
    this.#chain = new RunningChain(chain);
  }

  get value(): Place {
    return { offset: this.offset, chain: this.#chain.value, term: this.term, timeMs: this.timeMs };
  }

  /** Why a valid header is not that of the next batch; undefined if it is. */
  misfit(batch: BatchReader, baseOffset: number, segmentBytesMax: number): string | undefined {
    return misfitOf(batch, this, batch.continues(this.#chain), baseOffset, segmentBytesMax);
  }

  /** Moves to the end of the batch. */
  pass(batch: BatchReader): void {
    this.offset = batchEnd(batch);
    this.term = batch.term;
    this.timeMs = batch.timeMs;
    batch.copyChainTo(this.#chain);
  }
}

/** The place after a batch. */
export function placeAfter(header: BatchHeader): Place {
  const { chain, term, timeMs } = header;
  return { offset: batchEnd(header), chain, term, timeMs };
}

/** Why a valid header is not that of the next batch; undefined if it is. */
export function misfit(
  header: BatchHeader,
  bytes: Buffer,
  place: Place,
  baseOffset: number,
  segmentBytesMax: number,
): string | undefined {
  const isChained = header.chain === nextChain(place.chain, bytes);
  return misfitOf(header, place, isChained, baseOffset, segmentBytesMax);
}

function misfitOf(
  header: Pick<BatchHeader, 'kind' | 'offset' | 'term' | 'timeMs' | 'bodyBytes'>,
  place: Omit<Place, 'chain'>,
  isChained: boolean,
  baseOffset: number,
  segmentBytesMax: number,
): string | undefined {
  if (header.offset !== place.offset) return `found the batch of offset ${header.offset}`;
  if (header.term < place.term) return `term ${header.term} follows term ${place.term}`;
  if (header.timeMs < place.timeMs) return 'the timestamp is before that of the previous batch';
  if (!isChained) return 'the batch does not continue the hash chain';
  const fits = fitsSegment(header, baseOffset, segmentBytesMax);
  return fits ? undefined : 'the batch belongs in the next segment';
}

/**
 * The complete batches in `bytes`, which were read at `offset` with a request for `count` bytes. Throws
 * DATA_CORRUPT if they are damaged.
 */
export function wholeBatches(
  bytes: Buffer,
  baseOffset: number,
  offset: number,
  count: number,
): LogPage {
  const batch = new BatchReader(bytes);
  for (; batch.at < count; batch.advance()) {
    const invalid = batch.checkBatch();
    const expected = offset + batch.at;
    if (invalid !== undefined) {
      if (batch.at > 0 && isCutShort(batch, count)) break;
      throw corrupt(baseOffset, expected, invalid.reason);
    }
    if (batch.offset !== expected)
      throw corrupt(baseOffset, expected, `found the batch of offset ${batch.offset}`);
  }
  return { offset, next: offset + batch.at, bytes: bytes.subarray(0, batch.at) };
}

/** Whether the request ended within the batch, rather than the file. */
function isCutShort(batch: BatchReader, count: number): boolean {
  if (batch.bytes.length < count) return false;
  return (batch.checkHeader() === undefined ? batch.endAt : batch.bodyAt) > count;
}
