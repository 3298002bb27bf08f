/**
 * The batch: a header of 160 bytes and a body. It is the unit of upload, of replication and of
 * checksum, and it is the same on disk, between nodes and in a page. Layout: docs/internals/format.md.
 */
import { hash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type {
  Bad,
  Batch,
  BatchHeader,
  BatchKind,
  Chain,
  Digest,
  KeyHash,
  ProducerId,
} from './batch-layout.js';
import { batchKinds, batchMagic, batchVersion, chainBytes, fieldAt } from './batch-layout.js';
import { BatchReader } from './batch-reader.js';
import type { ChainPoint } from './chain-point.js';
import { bodyChecksum } from './checksum.js';
import { headerBytes } from './limits.js';

export type { Bad, Batch, BatchHeader, BatchKind, Chain, Digest, KeyHash, ProducerId };

export const noProducer: ProducerId = '0'.repeat(16);

/** The key hash of batches that were appended without a key. */
export const noKey: KeyHash = '0'.repeat(32);

const chainInput = Buffer.alloc(chainBytes + fieldAt.chain);

/** The chain value before the first batch of a cluster's log. */
export function genesisChain(clusterId: string): Chain {
  return hash('sha256', `loglog chain 2 ${clusterId}`);
}

/** The chain value after a batch: SHA-256(previous chain, header[0..120)). */
export function nextChain(previous: Chain, header: Uint8Array, at = 0): Chain {
  chainInput.write(previous, 0, chainBytes, 'hex');
  chainInput.set(header.subarray(at, at + fieldAt.chain), chainBytes);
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

export function batchEnd(header: Pick<BatchHeader, 'offset' | 'bodyBytes'>): number {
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
  bytes.writeUInt32LE(batchMagic, fieldAt.magic);
  bytes.writeUInt16LE(batchVersion, fieldAt.version);
  bytes.writeUInt8(batchKinds[fields.kind], fieldAt.kind);
  writeSafeInteger(bytes, fields.offset, fieldAt.offset);
  writeSafeInteger(bytes, fields.term, fieldAt.term);
  writeSafeInteger(bytes, fields.timeMs, fieldAt.timeMs);
  bytes.writeUInt32LE(body.length, fieldAt.bodyBytes);
  bytes.writeUInt32LE(fields.entryCount, fieldAt.entryCount);
  bytes.write(fields.producer, fieldAt.producer, fieldAt.epoch - fieldAt.producer, 'hex');
  writeSafeInteger(bytes, fields.epoch, fieldAt.epoch);
  writeSafeInteger(bytes, fields.sequence, fieldAt.sequence);
  bytes.writeUInt32LE(fields.bodyChecksum, fieldAt.bodyChecksum);
  bytes.write(fields.key, fieldAt.key, fieldAt.digest - fieldAt.key, 'hex');
  bytes.write(fields.digest, fieldAt.digest, fieldAt.chain - fieldAt.digest, 'hex');
  const chain = nextChain(previousChain, bytes);
  bytes.write(chain, fieldAt.chain, chainBytes, 'hex');
  bytes.writeUInt32LE(crc32(bytes.subarray(0, fieldAt.checksum)), fieldAt.checksum);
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

/** Reads and verifies the header at `at`, but not the body. A loop over many batches should use `BatchReader`. */
export function decodeHeader(bytes: Buffer, at = 0): DecodedHeader {
  const reader = new BatchReader(bytes, at);
  return reader.checkHeader() ?? { ok: true, header: reader.header() };
}

export type DecodedBatch = { readonly ok: true; readonly batch: Batch } | Bad;

/** Reads and verifies the whole batch at `at`; its parts are views of `bytes`. */
export function decodeBatch(bytes: Buffer, at = 0): DecodedBatch {
  const reader = new BatchReader(bytes, at);
  return reader.checkBatch() ?? { ok: true, batch: reader.batch() };
}

function writeSafeInteger(bytes: Buffer, value: number, at: number): void {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new RangeError(`not a safe integer: ${value}`);
  bytes.writeUInt32LE(value % 2 ** 32, at);
  bytes.writeUInt32LE(Math.floor(value / 2 ** 32), at + 4);
}
