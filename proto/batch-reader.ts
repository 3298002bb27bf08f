/**
 * The only decoder of batches. It verifies them in place: an awaited append is a batch of its own, and the strings and
 * buffers of a decoded header cost several times as much as reading its entry.
 */
import { hash } from 'node:crypto';
import type { Bad, Batch, BatchHeader, BatchKind, Chain } from './batch-layout.js';
import { batchKinds, batchMagic, batchVersion, chainBytes, fieldAt } from './batch-layout.js';
import type { ChainPoint } from './chain-point.js';
import { rangeChecksum } from './checksum.js';
import { batchEntriesMax, bodyBytesMax, headerBytes } from './limits.js';

/** Indexed by the byte in the header. */
const kindNames: BatchKind[] = [];
for (const [name, value] of Object.entries(batchKinds)) kindNames[value] = name as BatchKind;

/** The high 32 bits of a safe integer are below this. */
const highWordLimit = 2 ** 21;

/**
 * A cursor over consecutive batches in a buffer. Fields are read from the buffer on each access, and are meaningful
 * only if `checkHeader` accepts the batch. `header` and `batch` return values that outlast the next move.
 */
export class BatchReader {
  readonly bytes: Buffer;
  /** The position of the current batch in `bytes`. */
  at: number;
  readonly #view: DataView;

  constructor(bytes: Buffer, at = 0) {
    this.bytes = bytes;
    this.at = at;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** Whether no bytes are left. */
  get isAtEnd(): boolean {
    return this.at >= this.bytes.length;
  }

  get bodyAt(): number {
    return this.at + headerBytes;
  }

  /** The position after the body, which may lie beyond `bytes`. */
  get endAt(): number {
    return this.at + headerBytes + this.#word(fieldAt.bodyBytes);
  }

  get kind(): BatchKind {
    return kindNames[this.#view.getUint8(this.at + fieldAt.kind)] ?? 'unknown';
  }

  get offset(): number {
    return this.#integer(fieldAt.offset);
  }

  get term(): number {
    return this.#integer(fieldAt.term);
  }

  get timeMs(): number {
    return this.#integer(fieldAt.timeMs);
  }

  get bodyBytes(): number {
    return this.#word(fieldAt.bodyBytes);
  }

  get entryCount(): number {
    return this.#word(fieldAt.entryCount);
  }

  /** A big-endian, signed word of the chain value. */
  chainWord(index: number): number {
    return this.#view.getInt32(this.at + fieldAt.chain + 4 * index);
  }

  /** Moves to the next batch. */
  advance(): void {
    this.at = this.endAt;
  }

  /**
   * Returns why the header is invalid, if it is. Its checksum is verified before any field is used, since a corrupt
   * length would make the reader skip good batches.
   */
  checkHeader(): Bad | undefined {
    const { at, bytes } = this;
    const view = this.#view;
    if (at < 0 || at + headerBytes > bytes.length) return bad('header is truncated');
    if (this.#word(fieldAt.magic) !== batchMagic) return bad('no batch header found');
    if (this.#word(fieldAt.checksum) !== rangeChecksum(view, at, at + fieldAt.checksum))
      return bad('header checksum does not match');
    const version = view.getUint16(at + fieldAt.version, true);
    if (version !== batchVersion) return this.#newer(`unknown format version ${version}`);
    const flags = view.getUint8(at + fieldAt.flags);
    if (flags !== 0) return this.#newer(`unknown flags ${flags}`);
    if (this.#word(fieldAt.firstReserved) !== 0 || this.#word(fieldAt.secondReserved) !== 0)
      return bad('reserved bytes are not zero');
    const { bodyBytes, entryCount } = this;
    if (bodyBytes > bodyBytesMax) return bad(`body length ${bodyBytes} exceeds ${bodyBytesMax}`);
    if (entryCount > batchEntriesMax)
      return bad(`entry count ${entryCount} exceeds ${batchEntriesMax}`);
    const isSafe =
      this.#isSafeInteger(fieldAt.offset) &&
      this.#isSafeInteger(fieldAt.term) &&
      this.#isSafeInteger(fieldAt.timeMs) &&
      this.#isSafeInteger(fieldAt.epoch) &&
      this.#isSafeInteger(fieldAt.sequence);
    return isSafe ? undefined : bad('an integer exceeds 2^53 - 1');
  }

  /** Returns why the header is invalid, or the body is incomplete or has another checksum. */
  checkBatch(): Bad | undefined {
    const invalid = this.checkHeader();
    if (invalid !== undefined) return invalid;
    const { bodyAt, endAt } = this;
    if (endAt > this.bytes.length) return bad('body is truncated');
    if (rangeChecksum(this.#view, bodyAt, endAt) !== this.#word(fieldAt.bodyChecksum))
      return bad('body checksum does not match');
    return undefined;
  }

  /** Whether the body, which must be complete, has the digest of the header. */
  hasDigest(): boolean {
    return this.#hasHash(fieldAt.digest, this.body());
  }

  /** Whether the chain value of the header is `nextChain` of the one in `chain`. */
  continues(chain: RunningChain): boolean {
    this.bytes.copy(chain.input, chainBytes, this.at, this.at + fieldAt.chain);
    return this.#hasHash(fieldAt.chain, chain.input);
  }

  /** Sets `chain` to the value after this batch. */
  copyChainTo(chain: RunningChain): void {
    const at = this.at + fieldAt.chain;
    this.bytes.copy(chain.input, 0, at, at + chainBytes);
  }

  /** The point at the end of the batch. */
  point(): ChainPoint {
    const chainAt = this.at + fieldAt.chain;
    const chain = this.bytes.toString('hex', chainAt, chainAt + chainBytes);
    return { end: this.offset + headerBytes + this.bodyBytes, chain };
  }

  header(): BatchHeader {
    const { at, bytes } = this;
    return {
      kind: this.kind,
      offset: this.offset,
      term: this.term,
      timeMs: this.timeMs,
      bodyBytes: this.bodyBytes,
      entryCount: this.entryCount,
      producer: bytes.toString('hex', at + fieldAt.producer, at + fieldAt.epoch),
      epoch: this.#integer(fieldAt.epoch),
      sequence: this.#integer(fieldAt.sequence),
      bodyChecksum: this.#word(fieldAt.bodyChecksum),
      key: bytes.toString('hex', at + fieldAt.key, at + fieldAt.digest),
      digest: bytes.toString('hex', at + fieldAt.digest, at + fieldAt.chain),
      chain: bytes.toString('hex', at + fieldAt.chain, at + fieldAt.secondReserved),
    };
  }

  /** A view of `bytes`. */
  body(): Buffer {
    return this.bytes.subarray(this.bodyAt, this.endAt);
  }

  /** Its parts are views of `bytes`. */
  batch(): Batch {
    const encoded = this.bytes.subarray(this.at, this.bodyAt);
    return { header: this.header(), headerBytes: encoded, body: this.body() };
  }

  #word(field: number): number {
    return this.#view.getUint32(this.at + field, true);
  }

  #integer(field: number): number {
    const at = this.at + field;
    return this.#view.getUint32(at, true) + this.#view.getUint32(at + 4, true) * 2 ** 32;
  }

  #isSafeInteger(field: number): boolean {
    return this.#word(field + 4) < highWordLimit;
  }

  #newer(reason: string): Bad {
    return { ok: false, reason, newerBytes: headerBytes + this.bodyBytes };
  }

  /** Whether the field holds SHA-256 of `input`. A string is the cheapest result that `hash` offers. */
  #hasHash(field: number, input: Uint8Array): boolean {
    const expected = hash('sha256', input, 'binary');
    const at = this.at + field;
    for (let i = 0; i < expected.length; i += 1) {
      if (expected.charCodeAt(i) !== this.#view.getUint8(at + i)) return false;
    }
    return true;
  }
}

/** The chain value between two batches, which a `BatchReader` verifies and updates without converting it to text. */
export class RunningChain {
  /** What `nextChain` hashes: the chain value, and the part of the next header before its own. */
  readonly input: Buffer = Buffer.alloc(chainBytes + fieldAt.chain);

  constructor(chain: Chain) {
    this.input.write(chain, 0, chainBytes, 'hex');
  }

  get value(): Chain {
    return this.input.toString('hex', 0, chainBytes);
  }
}

export function bad(reason: string): Bad {
  return { ok: false, reason };
}
