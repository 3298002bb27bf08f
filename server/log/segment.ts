/**
 * One file of the log. Its name is its base offset, and the byte at `offset` of the log is at position
 * 4096 + (offset - base offset) of the file:
 *
 *     0          4096
 *     | header   | batch | batch | … | batch | preallocated pattern |
 *                ^ base offset               ^ end, until the segment is sealed
 *
 * A sealed segment ends with its last batch. Details: docs/internals/format.md.
 */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Bad, BatchHeader, Chain } from '../../proto/batch.js';
import { batchEnd } from '../../proto/batch.js';
import { chainBytes } from '../../proto/batch-layout.js';
import { bad } from '../../proto/batch-reader.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { blockBytes } from '../disk/disk.js';

export const fileHeaderBytes = 4096;

/** A disk writes a sector completely or not at all. */
export const sectorBytes = 512;

export interface SegmentHeader {
  /** 64 hexadecimal digits. */
  readonly clusterId: string;
  readonly baseOffset: number;
  /** The chain value of the batch before the base offset; the genesis value in the first segment. */
  readonly chain: Chain;
  readonly term: number;
  readonly segmentBytesMax: number;
}

/** The header fields that are equal in all segments of a log. */
export type SegmentFormat = Pick<SegmentHeader, 'clusterId' | 'segmentBytesMax'>;

const magic = 'LLsg';
const formatVersion = 2;
const clusterIdAt = 32;
const chainAt = 64;
const contentEnd = chainAt + chainBytes;
const checksumAt = fileHeaderBytes - 4;

/** The directory of the segments within a data directory. */
export function segmentsIn(dataDirectory: string): string {
  return join(dataDirectory, 'log');
}

export function segmentName(baseOffset: number): string {
  return `${String(baseOffset).padStart(16, '0')}.segment`;
}

export function indexName(baseOffset: number): string {
  return `${String(baseOffset).padStart(16, '0')}.index`;
}

/** Parses a file name; undefined if it is neither a segment's nor an index's. */
export function parseName(
  name: string,
): { readonly type: 'segment' | 'index'; readonly baseOffset: number } | undefined {
  const found = /^(\d{16})\.(segment|index)$/.exec(name);
  if (found === null) return undefined;
  return { type: found[2] === 'index' ? 'index' : 'segment', baseOffset: Number(found[1]) };
}

export function positionOf(baseOffset: number, offset: number): number {
  return fileHeaderBytes + offset - baseOffset;
}

export function offsetAt(baseOffset: number, position: number): number {
  return baseOffset + position - fileHeaderBytes;
}

export function roundUpToBlock(position: number): number {
  return Math.ceil(position / blockBytes) * blockBytes;
}

/**
 * Only the content decides where a file ends, so all nodes have identical files. A batch larger than a
 * segment has a file of its own, and a `roll` batch starts a new one.
 */
export function fitsSegment(
  header: Pick<BatchHeader, 'kind' | 'offset' | 'bodyBytes'>,
  baseOffset: number,
  segmentBytesMax: number,
): boolean {
  if (header.offset === baseOffset) return true;
  return header.kind !== 'roll' && batchEnd(header) <= baseOffset + segmentBytesMax;
}

/** How many of the first batches fit in the segment and in `bytesMax`; at least one. */
export function countFitting(
  batches: readonly BatchHeader[],
  baseOffset: number,
  segmentBytesMax: number,
  bytesMax: number,
): number {
  const start = batches[0]?.offset ?? 0;
  const misfit = batches.findIndex(
    (header) =>
      !fitsSegment(header, baseOffset, segmentBytesMax) || batchEnd(header) - start > bytesMax,
  );
  return misfit < 0 ? batches.length : Math.max(1, misfit);
}

/** The error for a segment whose bytes at `offset` are not those that were written. */
export function corrupt(
  baseOffset: number,
  offset: number,
  reason: string,
  cause?: unknown,
): LogLogError {
  return new LogLogError(
    'DATA_CORRUPT',
    `${segmentName(baseOffset)}, offset ${offset}: ${reason}`,
    { cause },
  );
}

/** No crash leaves such a file: the pattern is written before the header. */
export const endsAfterHeader = 'the file ends after its header';

export function encodeSegmentHeader(header: SegmentHeader): Buffer {
  const bytes = Buffer.alloc(fileHeaderBytes);
  bytes.write(magic, 0, 'latin1');
  bytes.writeUInt16LE(formatVersion, 4);
  bytes.writeBigUInt64LE(BigInt(header.baseOffset), 8);
  bytes.writeBigUInt64LE(BigInt(header.term), 16);
  bytes.writeBigUInt64LE(BigInt(header.segmentBytesMax), 24);
  bytes.write(header.clusterId, clusterIdAt, chainAt - clusterIdAt, 'hex');
  bytes.write(header.chain, chainAt, contentEnd - chainAt, 'hex');
  bytes.writeUInt32LE(crc32(bytes.subarray(0, checksumAt)), checksumAt);
  return bytes;
}

export type DecodedSegmentHeader = { readonly ok: true; readonly header: SegmentHeader } | Bad;

/** Throws FORMAT_UNKNOWN for another version. */
export function decodeSegmentHeader(bytes: Buffer, name: string): DecodedSegmentHeader {
  if (bytes.length < fileHeaderBytes) return bad("the file's header is truncated");
  if (bytes.toString('latin1', 0, magic.length) !== magic) return bad('not a segment file');
  if (bytes.readUInt32LE(checksumAt) !== crc32(bytes.subarray(0, checksumAt))) {
    return bad("the checksum of the file's header is wrong");
  }
  const version = bytes.readUInt16LE(4);
  if (version !== formatVersion) {
    throw new LogLogError('FORMAT_UNKNOWN', `${name}: unknown segment format version ${version}`);
  }
  const header: SegmentHeader = {
    baseOffset: Number(bytes.readBigUInt64LE(8)),
    term: Number(bytes.readBigUInt64LE(16)),
    segmentBytesMax: Number(bytes.readBigUInt64LE(24)),
    clusterId: bytes.toString('hex', clusterIdAt, chainAt),
    chain: bytes.toString('hex', chainAt, contentEnd),
  };
  return { ok: true, header };
}

/** Why the header belongs to another log; undefined if it does not. */
export function foreignness(header: SegmentHeader, format: SegmentFormat): string | undefined {
  if (header.clusterId !== format.clusterId) {
    return `the file belongs to the cluster ${header.clusterId}`;
  }
  if (header.segmentBytesMax !== format.segmentBytesMax) {
    return `the file was created for segments of ${header.segmentBytesMax} bytes`;
  }
  return undefined;
}

/** Why the header belongs to another segment, as after a misdirected write; undefined if it does not. */
export function misplacement(header: SegmentHeader, baseOffset: number): string | undefined {
  return header.baseOffset === baseOffset
    ? undefined
    : `the file is the segment with base offset ${header.baseOffset}`;
}

const patternBytes = 128 * sectorBytes;
const digestBytes = 32;

/** The first byte of every batch. The pattern never contains it, so the two cannot be confused. */
const batchFirstByte = 'L'.charCodeAt(0);

/**
 * What a segment holds where no batch was written yet: 512 pseudo-random bytes, repeated, that depend
 * on the cluster and the segment. A sector that holds them was preallocated and never written, which
 * is how recovery tells a torn write from corruption.
 */
export class Preallocation {
  readonly #block: Buffer;

  constructor(clusterId: string, baseOffset: number) {
    const sector = Buffer.alloc(sectorBytes);
    for (let at = 0; at < sectorBytes; at += digestBytes) {
      const digest = hash('sha256', `loglog fill 1 ${clusterId} ${baseOffset} ${at}`);
      sector.write(digest, at, 'hex');
    }
    for (let at = sector.indexOf(batchFirstByte); at >= 0; at = sector.indexOf(batchFirstByte)) {
      sector[at] = ~batchFirstByte & 0xff;
    }
    this.#block = Buffer.alloc(patternBytes, sector);
  }

  /** The pattern between two file positions, in parts that share memory. */
  parts(from: number, to: number): Buffer[] {
    const parts: Buffer[] = [];
    for (let at = from; at < to;) {
      const phase = at % sectorBytes;
      const part = this.#block.subarray(phase, phase + Math.min(to - at, patternBytes - phase));
      parts.push(part);
      at += part.length;
    }
    return parts;
  }

  /** Whether `bytes`, at most one sector read at `position`, are the pattern. */
  matches(bytes: Buffer, position: number): boolean {
    assert(bytes.length <= sectorBytes, 'the pattern is compared sector by sector');
    const phase = position % sectorBytes;
    return bytes.equals(this.#block.subarray(phase, phase + bytes.length));
  }
}
