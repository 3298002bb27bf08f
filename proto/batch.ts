/**
 * The batch: a header of 160 bytes and a body. It is the unit of upload, of replication and of
 * checksum, and it is the same on disk, between nodes and in a page. Layout: docs/internals/format.md.
 */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { ChainPoint } from './chain-point.js';
import { bodyChecksum } from './checksum.js';
import { batchEntriesMax, bodyBytesMax, headerBytes } from './limits.js';

/**
 * A kind that a later version has added is read as `unknown`. Readers skip it like everything but data.
 * Nodes reject it, because they would compute another state than the newer nodes.
 */
export const batchKinds = {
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
} as const;
export type BatchKind = keyof typeof batchKinds;
const kindNames = new Map<number, BatchKind>(
  Object.entries(batchKinds).map(([name, value]) => [value, name as BatchKind]),
);

/** 16 hexadecimal digits. The producer of batches that no client wrote is all zeros. */
export type ProducerId = string;
export const noProducer: ProducerId = '0'.repeat(16);

/** 64 hexadecimal digits. Equal chain values at equal offsets mean equal logs up to there. */
export type Chain = string;

/** SHA-256 of a body: 64 hexadecimal digits. */
export type Digest = string;

/** 32 hexadecimal digits: the first half of SHA-256 of an append's idempotency key. */
export type KeyHash = string;
/** The key hash of batches that were appended without a key. */
export const noKey: KeyHash = '0'.repeat(32);

export interface BatchHeader {
  readonly kind: BatchKind;
  /** The log offset of the header's first byte. */
  readonly offset: number;
  readonly term: number;
  /** The leader's clock when it ordered the batch; never less than its predecessor's. */
  readonly timeMs: number;
  readonly bodyBytes: number;
  readonly entryCount: number;
  readonly producer: ProducerId;
  /** The offset of the producer's `open` batch. */
  readonly epoch: number;
  readonly sequence: number;
  /** CRC-32/ISO-HDLC of the body. */
  readonly bodyChecksum: number;
  readonly key: KeyHash;
  /** Unlike a CRC-32, nobody can make another body of the same digest. */
  readonly digest: Digest;
  /** Over the predecessor's chain and this header's first 120 bytes, with the digest of the body. */
  readonly chain: Chain;
}

export interface Batch {
  readonly header: BatchHeader;
  readonly headerBytes: Buffer;
  readonly body: Buffer;
}

/** Why bytes are invalid, for people. */
export interface Bad {
  readonly ok: false;
  readonly reason: string;
  /** Set if the batch is intact, but only a later version of LogLog knows what it means: its size. */
  readonly newerBytes?: number;
}

const magic = Buffer.from('LLog', 'latin1').readUInt32LE(0);
const formatVersion = 2;
const keyAt = 72;
const digestAt = 88;
const chainAt = 120;
const chainEnd = 152;
const checksumAt = headerBytes - 4;
/** Four bytes each, for later versions. */
const reservedAt = [68, chainEnd] as const;

/** The size of a chain value, in a header and wherever else it is sent or stored. */
export const chainBytes = chainEnd - chainAt;

const chainInput = Buffer.alloc(chainBytes + chainAt);

/** The chain value before the first batch of a cluster's log. */
export function genesisChain(clusterId: string): Chain {
  return hash('sha256', `loglog chain 2 ${clusterId}`);
}

/** The chain value after a batch: SHA-256(previous chain, header[0..120)). */
export function nextChain(previous: Chain, header: Uint8Array, at = 0): Chain {
  chainInput.write(previous, 0, chainBytes, 'hex');
  chainInput.set(header.subarray(at, at + chainAt), chainBytes);
  return hash('sha256', chainInput);
}

export function digestOf(body: Uint8Array): Digest {
  return hash('sha256', body);
}

/** What a header says of the body, to recognise it. */
export type BodySums = Pick<BatchHeader, 'bodyBytes' | 'bodyChecksum' | 'digest'>;

export function sumsOf(body: Buffer): BodySums {
  return { bodyBytes: body.length, bodyChecksum: bodyChecksum(body), digest: digestOf(body) };
}

/**
 * Whether two bodies are the same. The digest alone would say so. But if a header had the right digest and
 * a wrong checksum, all nodes would store a batch that none of them can read.
 */
export function isSameBody(one: BodySums, other: BodySums): boolean {
  return (
    one.digest === other.digest &&
    one.bodyChecksum === other.bodyChecksum &&
    one.bodyBytes === other.bodyBytes
  );
}

/** Whether nobody has changed the body. Reading verifies only the checksum, which takes a tenth of the time. */
export function hasDigest({ header, body }: Pick<Batch, 'header' | 'body'>): boolean {
  return digestOf(body) === header.digest;
}

export function batchEnd(header: BatchHeader): number {
  return header.offset + headerBytes + header.bodyBytes;
}

export function pointAfter(header: BatchHeader): ChainPoint {
  return { end: batchEnd(header), chain: header.chain };
}

/** Whether the batch ends at the point, or continues from it. */
export function adjoins({ header, headerBytes }: Batch, { end, chain }: ChainPoint): boolean {
  if (batchEnd(header) === end) return header.chain === chain;
  return header.offset === end && nextChain(chain, headerBytes) === header.chain;
}

/** Builds the batch after one with the chain value `previousChain`. The body is not copied. */
export function buildBatch(
  fields: Omit<BatchHeader, 'chain' | 'bodyBytes'>,
  body: Buffer,
  previousChain: Chain,
): Batch {
  // From the pool, which is much cheaper than an allocation. The log copies the header.
  const bytes = Buffer.allocUnsafe(headerBytes).fill(0);
  bytes.writeUInt32LE(magic, 0);
  bytes.writeUInt16LE(formatVersion, 4);
  bytes.writeUInt8(batchKinds[fields.kind], 6);
  writeSafeInteger(bytes, fields.offset, 8);
  writeSafeInteger(bytes, fields.term, 16);
  writeSafeInteger(bytes, fields.timeMs, 24);
  bytes.writeUInt32LE(body.length, 32);
  bytes.writeUInt32LE(fields.entryCount, 36);
  bytes.write(fields.producer, 40, 8, 'hex');
  writeSafeInteger(bytes, fields.epoch, 48);
  writeSafeInteger(bytes, fields.sequence, 56);
  bytes.writeUInt32LE(fields.bodyChecksum, 64);
  bytes.write(fields.key, keyAt, digestAt - keyAt, 'hex');
  bytes.write(fields.digest, digestAt, chainAt - digestAt, 'hex');
  const chain = nextChain(previousChain, bytes);
  bytes.write(chain, chainAt, chainBytes, 'hex');
  bytes.writeUInt32LE(crc32(bytes.subarray(0, checksumAt)), checksumAt);
  // Not a spread: V8 11 gives `{ ...object, more }` a new hidden class each time, which slows every later access.
  const { kind, offset, term, timeMs, entryCount, producer, epoch, sequence, key, digest } = fields;
  const header = {
    kind,
    offset,
    term,
    timeMs,
    bodyBytes: body.length,
    entryCount,
    producer,
    epoch,
    sequence,
    bodyChecksum: fields.bodyChecksum,
    key,
    digest,
    chain,
  };
  return { header, headerBytes: bytes, body };
}

export type DecodedHeader = { readonly ok: true; readonly header: BatchHeader } | Bad;

/**
 * Reads the header at `at`. Its checksum is verified before any field is used, since a corrupt length
 * would make the reader skip good batches. The body is not verified yet.
 */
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

export type DecodedBatch = { readonly ok: true; readonly batch: Batch } | Bad;

/** Reads and verifies the whole batch at `at`; its parts are views of `bytes`. */
export function decodeBatch(bytes: Buffer, at = 0): DecodedBatch {
  const decoded = decodeHeader(bytes, at);
  if (!decoded.ok) return decoded;
  const bodyAt = at + headerBytes;
  const end = bodyAt + decoded.header.bodyBytes;
  if (end > bytes.length) return bad('body is truncated');
  const body = bytes.subarray(bodyAt, end);
  if (bodyChecksum(body) !== decoded.header.bodyChecksum)
    return bad('body checksum does not match');
  return {
    ok: true,
    batch: { header: decoded.header, headerBytes: bytes.subarray(at, bodyAt), body },
  };
}

export function bad(reason: string): Bad {
  return { ok: false, reason };
}

function writeSafeInteger(bytes: Buffer, value: number, at: number): void {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new RangeError(`not a safe integer: ${value}`);
  bytes.writeUInt32LE(value % 2 ** 32, at);
  bytes.writeUInt32LE(Math.floor(value / 2 ** 32), at + 4);
}

/** The caller checks that the result is a safe integer. */
function readInteger(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}
