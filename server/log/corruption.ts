/**
 * Distinguishes corruption (bytes that the disk has lost) from a write torn by a power cut.
 *
 * A torn write leaves whole sectors as they were before. Before it they held the preallocated pattern, since
 * batches are written only where that is durable. So damage is a torn write only if a sector of the batch
 * still shows the pattern, and if no batch begins further on than one group of writes can reach: a later
 * group is written only after the earlier one is durable.
 *
 * In appending mode there is no pattern, and the saved durable end decides (docs/internals/format.md#large-writes).
 */
import { identifyAcrossCopies } from '../../proto/copies.js';
import type { ErrorCode } from '../../proto/errors.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { fileHeaderBytes, offsetAt, positionOf, sectorBytes, segmentName } from './segment.js';
import { crc32 } from 'node:zlib';
import type { BatchHeader } from '../../proto/batch.js';
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { groupBytesMax, headerBytes } from '../../proto/limits.js';
import type { Preallocation } from './segment.js';
import type { Damage } from './scan.js';
import type { SegmentWindow } from './segment-files.js';
import { scanChunkBytes } from './segment-files.js';

const lossCodes: ReadonlySet<ErrorCode> = new Set(['DATA_CORRUPT', 'UNAVAILABLE']);

/**
 * `within`: something valid follows, whose chain value proves what was lost (repair/proof.ts). `tail`:
 * nothing valid follows, so the disk does not tell where this log ended.
 */
export type CorruptionKind = 'within' | 'tail';

export interface CorruptionPlace {
  /** The base offset of the corrupt segment, which may be missing. */
  readonly baseOffset: number;
  /** The base offset of the next existing segment. */
  readonly nextBase: number | undefined;
  /** Where the first bad batch begins; the base offset if the file's header is bad. */
  readonly offset: number;
}

export class Corruption extends LogLogError implements CorruptionPlace {
  static {
    identifyAcrossCopies(this, 'Corruption');
  }

  readonly kind: CorruptionKind;
  readonly baseOffset: number;
  readonly nextBase: number | undefined;
  readonly offset: number;

  constructor(
    kind: CorruptionKind,
    { baseOffset, nextBase, offset }: CorruptionPlace,
    reason: string,
  ) {
    super('DATA_CORRUPT', `${segmentName(baseOffset)}, offset ${offset}: ${reason}`);
    this.kind = kind;
    this.baseOffset = baseOffset;
    this.nextBase = nextBase;
    this.offset = offset;
  }
}

/**
 * Whether a read failed because the disk has lost something: DATA_CORRUPT if no other node has it,
 * UNAVAILABLE while a node that may have it does not reply.
 */
export function isLoss(error: unknown): error is LogLogError {
  return error instanceof LogLogError && lossCodes.has(error.code);
}

const batchMagic = Buffer.from('LLog', 'latin1');
const headerChecksumAt = headerBytes - 4;

/**
 * A batch may end with one or two bytes that equal the pattern by chance (once in 256 or 65,536). Then
 * the pattern alone does not prove a torn write.
 */
const chanceBytesMax = 2;

/** Whether damage in the last segment is a torn write or corruption, and of which kind. */
export async function judge(
  window: SegmentWindow,
  preallocation: Preallocation,
  offset: number,
  damage: Damage,
  durableEnd?: number,
): Promise<'torn' | CorruptionKind> {
  if (await isTorn(window, preallocation, offset, damage, durableEnd)) return 'torn';
  // The header is valid and gives the length of the body. If the file ends within the body, the file
  // has lost its end, and perhaps further batches.
  if (damage.type === 'body') {
    const end = positionOf(window.baseOffset, batchEnd(damage.header));
    if (await mayHideBatch(window, end)) return 'tail';
    return end <= window.length ? 'within' : 'tail';
  }
  const goesOn = await batchBeginsAfter(window, positionOf(window.baseOffset, offset));
  return goesOn ? 'within' : 'tail';
}

/**
 * Zeros after a corrupt batch may cover a further, acknowledged one. Once the corrupt batch is repaired, they would
 * pass for an interrupted preallocation, and the node would vote without an entry that it has promised to keep.
 */
async function mayHideBatch(window: SegmentWindow, position: number): Promise<boolean> {
  if (position + headerBytes > window.length) return false;
  return (
    isZero(await window.bytesAt(position, headerBytes)) &&
    !(await batchBeginsAfter(window, position))
  );
}

/** Whether the damage at `offset` of the last segment is a torn write. `durableEnd` is set in appending mode. */
export async function isTorn(
  window: SegmentWindow,
  preallocation: Preallocation,
  offset: number,
  damage: Damage,
  durableEnd?: number,
): Promise<boolean> {
  if (damage.type === 'misfit') return false;
  if (durableEnd !== undefined && offset < durableEnd) return false;
  const position = positionOf(window.baseOffset, offset);
  assert(position < window.length, 'damage lies within the file');
  // One write cannot reach further. A durable end that is further back is outdated, and excuses nothing.
  const isInLastAppend =
    durableEnd !== undefined &&
    durableEnd >= window.baseOffset &&
    offset < durableEnd + groupBytesMax;
  const cut =
    isInLastAppend ||
    (await showsPattern(window, preallocation, position, damage)) ||
    (await isBlank(window, preallocation, position));
  return cut && !(await batchBeginsAfter(window, position + groupBytesMax));
}

async function showsPattern(
  window: SegmentWindow,
  preallocation: Preallocation,
  position: number,
  damage: Exclude<Damage, { type: 'misfit' }>,
): Promise<boolean> {
  const end =
    damage.type === 'body'
      ? positionOf(window.baseOffset, batchEnd(damage.header))
      : position + headerBytes;
  // Writes begin only where the pattern is durable to their end, so a torn one never ends the file.
  if (damage.type === 'body' && end > window.length) return false;
  for await (const { at, bytes } of sectorsFrom(window, position, end)) {
    if (!preallocation.matches(bytes, at)) continue;
    // The first byte of a batch never occurs in the pattern, so one sector is proof enough there.
    const batchBytes = end - at;
    if (at === position || batchBytes > chanceBytesMax) return true;
    if (await lastBytesExplain(window, position, batchBytes, damage)) return true;
  }
  return false;
}

/**
 * Whether no batch was ever written from `position` on. There are zeros where the file had grown when
 * the power was cut, and the pattern had not arrived.
 */
export async function isBlank(
  window: SegmentWindow,
  preallocation: Preallocation,
  position: number,
): Promise<boolean> {
  for await (const { at, bytes } of sectorsFrom(window, position, window.length)) {
    if (!preallocation.matches(bytes, at) && !isZero(bytes)) return false;
  }
  return true;
}

/**
 * Whether a crash interrupted the creation of the file. Its pattern is durable before the header is
 * written, and batches come after the header. So a damaged header followed by the pattern was torn. A
 * damaged header without the pattern was valid once: the file has lost its end, and perhaps batches.
 */
export async function isUnfinished(
  window: SegmentWindow,
  preallocation: Preallocation,
): Promise<boolean> {
  if (!(await isBlank(window, preallocation, fileHeaderBytes))) return false;
  const header = await window.bytesAt(0, fileHeaderBytes);
  if (isZero(header)) return true;
  const first = await window.bytesAt(fileHeaderBytes, sectorBytes);
  return first.length === sectorBytes && preallocation.matches(first, fileHeaderBytes);
}

/** Whether other values of the batch's last `count` bytes would match its checksum. */
async function lastBytesExplain(
  window: SegmentWindow,
  position: number,
  count: number,
  damage: Exclude<Damage, { type: 'misfit' }>,
): Promise<boolean> {
  if (damage.type === 'header') {
    const bytes = await window.bytesAt(position, headerBytes);
    const checksum = Buffer.alloc(headerBytes - headerChecksumAt);
    checksum.writeUInt32LE(crc32(bytes.subarray(0, headerChecksumAt)));
    const known = checksum.length - count;
    return checksum.subarray(0, known).equals(bytes.subarray(headerChecksumAt, -count));
  }
  return bodyFits(window, position, count, damage.header);
}

async function bodyFits(
  window: SegmentWindow,
  position: number,
  count: number,
  header: BatchHeader,
): Promise<boolean> {
  const body = await window.bytesAt(position + headerBytes, header.bodyBytes);
  const checksum = crc32(body.subarray(0, -count));
  const last = Buffer.alloc(count);
  for (let value = 0; value < 256 ** count; value += 1) {
    last.writeUIntLE(value, 0, count);
    if (crc32(last, checksum) === header.bodyChecksum) return true;
  }
  return false;
}

/** Whether a valid header for its own position is found anywhere after `position`. */
export async function batchBeginsAfter(window: SegmentWindow, position: number): Promise<boolean> {
  for (let at = position + 1; at + headerBytes <= window.length;) {
    const bytes = await window.bytesAt(at, scanChunkBytes);
    for (let found = bytes.indexOf(batchMagic); found >= 0;) {
      const candidate = await window.bytesAt(at + found, headerBytes);
      const decoded = decodeHeader(candidate);
      const expected = offsetAt(window.baseOffset, at + found);
      if (decoded.ok && decoded.header.offset === expected) return true;
      found = bytes.indexOf(batchMagic, found + 1);
    }
    // Pieces overlap, so that a magic on the border is found.
    at += bytes.length - (batchMagic.length - 1);
  }
  return false;
}

/** The sectors of the range, from `from` on; the last one is complete. */
async function* sectorsFrom(
  window: SegmentWindow,
  from: number,
  to: number,
): AsyncGenerator<{ readonly at: number; readonly bytes: Buffer }> {
  const end = Math.min(to, window.length);
  for (let at = from; at < end;) {
    const bytes = await window.bytesAt(at, sectorBytes - (at % sectorBytes));
    yield { at, bytes };
    at += bytes.length;
  }
}

function isZero(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === 0);
}
