/** Walks the batches of a segment from a known place and verifies each. */
import type { BatchHeader, Chain } from '../../proto/batch.js';
import { batchEnd, decodeBatch, decodeHeader, hasDigest, nextChain } from '../../proto/batch.js';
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

/**
 * Reads batches from `from` to the end of the file, or to the first damage. It verifies digests, since a
 * checksum can be forged. That is cheap enough for each start, which reads little more than
 * `checkpointBytesMax` and the last segment: 0.1 s for 128 MiB. Throws FORMAT_UNKNOWN for a batch of a
 * later version.
 */
export async function scanBatches(
  window: SegmentWindow,
  segmentBytesMax: number,
  from: Place,
  onBatch: OnBatch,
): Promise<Scanned> {
  let place = from;
  for (;;) {
    const position = positionOf(window.baseOffset, place.offset);
    if (position === window.length) return { place, damage: undefined };
    const headerView = await window.bytesAt(position, headerBytes);
    const decoded = decodeHeader(headerView);
    if (!decoded.ok) {
      if (decoded.newerBytes !== undefined) throw fromLaterVersion(window, place, decoded.reason);
      const reason = window.isReadable(position, headerBytes) ? decoded.reason : unreadableReason;
      return { place, damage: { type: 'header', reason } };
    }
    const { header } = decoded;
    const reason = misfit(header, headerView, place, window.baseOffset, segmentBytesMax);
    if (reason !== undefined) return { place, damage: { type: 'misfit', reason } };
    if (header.kind === 'unknown') {
      throw fromLaterVersion(window, place, `unknown batch kind ${headerView.readUInt8(6)}`);
    }
    const bodyAt = position + headerBytes;
    const body = await window.bytesAt(bodyAt, header.bodyBytes);
    if (body.length < header.bodyBytes) {
      return { place, damage: { type: 'body', header, reason: 'body is truncated' } };
    }
    if (!hasDigest({ header, body })) {
      const readable = window.isReadable(bodyAt, header.bodyBytes);
      const wrong = readable ? 'body digest does not match' : unreadableReason;
      return { place, damage: { type: 'body', header, reason: wrong } };
    }
    onBatch(header, body);
    place = placeAfter(header);
  }
}

function fromLaterVersion(
  { baseOffset }: SegmentWindow,
  { offset }: Place,
  reason: string,
): LogLogError {
  const where = `${segmentName(baseOffset)}, offset ${offset}`;
  return new LogLogError('FORMAT_UNKNOWN', `${where}: ${reason}; run a later version of LogLog`);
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
  if (header.offset !== place.offset) return `found the batch of offset ${header.offset}`;
  if (header.term < place.term) return `term ${header.term} follows term ${place.term}`;
  if (header.timeMs < place.timeMs) return 'the timestamp is before that of the previous batch';
  if (header.chain !== nextChain(place.chain, bytes))
    return 'the batch does not continue the hash chain';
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
  let at = 0;
  while (at < count) {
    const decoded = decodeBatch(bytes, at);
    if (decoded.ok) {
      const { header } = decoded.batch;
      if (header.offset !== offset + at) {
        const reason = `found the batch of offset ${header.offset}`;
        throw corrupt(baseOffset, offset + at, reason);
      }
      at += batchEnd(header) - header.offset;
    } else if (at > 0 && isCutShort(bytes, at, count)) {
      break;
    } else {
      throw corrupt(baseOffset, offset + at, decoded.reason);
    }
  }
  return { offset, next: offset + at, bytes: bytes.subarray(0, at) };
}

/** Whether the request ended within the batch at `at`, rather than the file. */
function isCutShort(bytes: Buffer, at: number, count: number): boolean {
  if (bytes.length < count) return false;
  const header = decodeHeader(bytes, at);
  return header.ok ? at + headerBytes + header.header.bodyBytes > count : at + headerBytes > count;
}
