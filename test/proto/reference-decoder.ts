/**
 * The decoder of commit a8e6e64e, which decodes every header in full. It is the reference of batch-reader.test.ts, so it
 * must not share code with `BatchReader`, or follow its changes.
 */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type {
  Bad,
  Batch,
  BatchHeader,
  BatchKind,
  Chain,
  DecodedBatch,
  DecodedHeader,
} from '../../proto/batch.js';
import { batchEnd } from '../../proto/batch.js';
import type { CheckedEntries } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import {
  batchEntriesMax,
  bodyBytesMax,
  entryBytesMax,
  entryLengthBytes,
  headerBytes,
} from '../../proto/limits.js';
import type { Page } from '../../proto/service.js';
import type { LogPage } from '../../server/log/recent.js';
import type { OnBatch, Place, Scanned } from '../../server/log/scan.js';
import { placeAfter } from '../../server/log/scan.js';
import { corrupt, fitsSegment, positionOf, segmentName } from '../../server/log/segment.js';
import type { SegmentWindow } from '../../server/log/segment-files.js';
import { unreadableReason } from '../../server/log/segment-files.js';

const batchKinds = {
  unknown: 0,
  data: 1,
  noop: 2,
  open: 3,
  fence: 4,
  membership: 5,
  trim: 6,
  cursor: 7,
  archive: 8,
  logs: 9,
  space: 10,
  roll: 11,
  role: 12,
} as const;
const kindNames = new Map<number, BatchKind>(
  Object.entries(batchKinds).map(([name, value]) => [value, name as BatchKind]),
);

const magic = Buffer.from('LLog', 'latin1').readUInt32LE(0);
const formatVersion = 2;
const keyAt = 72;
const digestAt = 88;
const chainAt = 120;
const chainEnd = 152;
const checksumAt = headerBytes - 4;
/** Four bytes each, for later versions. */
const reservedAt = [68, chainEnd] as const;

function nextChain(previous: Chain, header: Buffer): Chain {
  return hash('sha256', Buffer.concat([Buffer.from(previous, 'hex'), header.subarray(0, chainAt)]));
}

function hasDigest({ header, body }: Pick<Batch, 'header' | 'body'>): boolean {
  return hash('sha256', body) === header.digest;
}

export function decodeHeader(bytes: Buffer, at = 0): DecodedHeader {
  if (at < 0 || at + headerBytes > bytes.length) return bad('header is truncated');
  if (bytes.readUInt32LE(at) !== magic) return bad('no batch header found');
  const expected = crc32(bytes.subarray(at, at + checksumAt));
  if (bytes.readUInt32LE(at + checksumAt) !== expected)
    return bad('header checksum does not match');
  const version = bytes.readUInt16LE(at + 4);
  const newer = (reason: string): Bad => {
    return { ok: false, reason, newerBytes: headerBytes + bytes.readUInt32LE(at + 32) };
  };
  if (version !== formatVersion) return newer(`unknown format version ${version}`);
  const flags = bytes.readUInt8(at + 7);
  if (flags !== 0) return newer(`unknown flags ${flags}`);
  if (reservedAt.some((reserved) => bytes.readUInt32LE(at + reserved) !== 0)) {
    return bad('reserved bytes are not zero');
  }
  const header: BatchHeader = {
    kind: kindNames.get(bytes.readUInt8(at + 6)) ?? 'unknown',
    offset: readInteger(bytes, at + 8),
    term: readInteger(bytes, at + 16),
    timeMs: readInteger(bytes, at + 24),
    bodyBytes: bytes.readUInt32LE(at + 32),
    entryCount: bytes.readUInt32LE(at + 36),
    producer: bytes.toString('hex', at + 40, at + 48),
    epoch: readInteger(bytes, at + 48),
    sequence: readInteger(bytes, at + 56),
    bodyChecksum: bytes.readUInt32LE(at + 64),
    key: bytes.toString('hex', at + keyAt, at + digestAt),
    digest: bytes.toString('hex', at + digestAt, at + chainAt),
    chain: bytes.toString('hex', at + chainAt, at + chainEnd),
  };
  if (header.bodyBytes > bodyBytesMax)
    return bad(`body length ${header.bodyBytes} exceeds ${bodyBytesMax}`);
  if (header.entryCount > batchEntriesMax)
    return bad(`entry count ${header.entryCount} exceeds ${batchEntriesMax}`);
  const integers = [header.offset, header.term, header.timeMs, header.epoch, header.sequence];
  if (!integers.every(Number.isSafeInteger)) return bad('an integer exceeds 2^53 - 1');
  return { ok: true, header };
}

export function decodeBatch(bytes: Buffer, at = 0): DecodedBatch {
  const decoded = decodeHeader(bytes, at);
  if (!decoded.ok) return decoded;
  const bodyAt = at + headerBytes;
  const end = bodyAt + decoded.header.bodyBytes;
  if (end > bytes.length) return bad('body is truncated');
  const body = bytes.subarray(bodyAt, end);
  if (crc32(body) !== decoded.header.bodyChecksum) return bad('body checksum does not match');
  return {
    ok: true,
    batch: { header: decoded.header, headerBytes: bytes.subarray(at, bodyAt), body },
  };
}

function bad(reason: string): Bad {
  return { ok: false, reason };
}

function readInteger(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}

function checkEntries(body: Buffer): CheckedEntries {
  let at = 0;
  let count = 0;
  while (at < body.length) {
    if (at + entryLengthBytes > body.length) return bad(`length of entry ${count} is truncated`);
    const length = body.readUInt32LE(at);
    if (length > entryBytesMax)
      return bad(`length of entry ${count} is ${length}, more than ${entryBytesMax}`);
    at += entryLengthBytes + length;
    if (at > body.length) return bad(`entry ${count} extends beyond the body`);
    count += 1;
    if (count > batchEntriesMax) return bad(`body has more than ${batchEntriesMax} entries`);
  }
  return { ok: true, count };
}

export function verifyPage(page: Page, offset: number): Batch[] {
  const batches: Batch[] = [];
  let next = page.offset;
  while (next - page.offset < page.batches.length) {
    const decoded = decodeBatch(page.batches, next - page.offset);
    if (!decoded.ok) {
      if (decoded.newerBytes === undefined) throw corruptPage(next, decoded.reason);
      if (batches.length > 0) return batches;
      throw unknown(next, next + decoded.newerBytes, decoded.reason);
    }
    const { body, header } = decoded.batch;
    if (header.offset !== next) throw corruptPage(next, `its header says offset ${header.offset}`);
    const entries = checkEntries(body);
    if (!entries.ok) throw corruptPage(next, entries.reason);
    if (entries.count !== header.entryCount) {
      throw corruptPage(next, `it has ${entries.count} entries instead of ${header.entryCount}`);
    }
    batches.push(decoded.batch);
    next = batchEnd(header);
  }
  if (next !== page.next)
    throw corruptPage(page.offset, `its page ends at ${next}, not ${page.next}`);
  const [first] = batches;
  const isExpected =
    first === undefined || (page.offset <= offset && offset < batchEnd(first.header));
  if (!isExpected) throw corruptPage(page.offset, `it does not contain offset ${offset}`);
  return batches;
}

export function verifyChain(
  batches: readonly Batch[],
  previous: Chain | undefined,
): Chain | undefined {
  let chain = previous;
  for (const batch of batches) {
    const { header, headerBytes } = batch;
    if (!hasDigest(batch)) throw corruptPage(header.offset, 'its digest does not match');
    if (chain !== undefined && nextChain(chain, headerBytes) !== header.chain) {
      throw corruptPage(header.offset, 'it does not continue the hash chain');
    }
    chain = header.chain;
  }
  return chain;
}

function unknown(offset: number, end: number, reason: string): LogLogError {
  const message =
    `batch at offset ${offset} was written by a newer version: ${reason}; ` +
    `upgrade this client, or skip the batch and resume at ${end}`;
  return new LogLogError('FORMAT_UNKNOWN', message, { end });
}

function corruptPage(offset: number, reason: string): LogLogError {
  const message = `batch at offset ${offset} is corrupt: ${reason}; read it from another node`;
  return new LogLogError('DATA_CORRUPT', message);
}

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

function misfit(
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
