/** The fields of a batch header and their positions: docs/internals/format.md. Integers are little-endian. */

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
  role: 12,
} as const;

export const batchMagic: number = Buffer.from('LLog', 'latin1').readUInt32LE(0);
export const batchVersion = 2;

/** The position of each field. A field ends where the next one begins. */
export const fieldAt = {
  magic: 0,
  version: 4,
  kind: 6,
  flags: 7,
  offset: 8,
  term: 16,
  timeMs: 24,
  bodyBytes: 32,
  entryCount: 36,
  producer: 40,
  epoch: 48,
  sequence: 56,
  bodyChecksum: 64,
  firstReserved: 68,
  key: 72,
  digest: 88,
  chain: 120,
  secondReserved: 152,
  checksum: 156,
} as const;

/** The size of a chain value, in a header and wherever else it is sent or stored. */
export const chainBytes: number = fieldAt.secondReserved - fieldAt.chain;

export type BatchKind = keyof typeof batchKinds;

/** 16 hexadecimal digits. The producer of batches that no client wrote is all zeros. */
export type ProducerId = string;

/** 64 hexadecimal digits. Equal chain values at equal offsets mean equal logs up to there. */
export type Chain = string;

/** SHA-256 of a body: 64 hexadecimal digits. */
export type Digest = string;

/** 32 hexadecimal digits: the first half of SHA-256 of an append's idempotency key. */
export type KeyHash = string;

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
