/** Gives altered pages and segments to everything that reads with `BatchReader`, and to the reference decoder. */
import { deepStrictEqual } from 'node:assert';
import { crc32 } from 'node:zlib';
import t from 'tap';
import { checkPage, verifyChain } from '../../client/read/page-checks.js';
import { verifyPage } from '../../client/read/pages.js';
import type { RandomSource } from '../../common/clock.js';
import type { Batch, BatchKind } from '../../proto/batch.js';
import {
  batchEnd,
  buildBatch,
  decodeBatch,
  decodeHeader,
  digestOf,
  nextChain,
  sumsOf,
} from '../../proto/batch.js';
import { fieldAt } from '../../proto/batch-layout.js';
import { encodeEntries } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import { batchEntriesMax, bodyBytesMax, entryBytesMax, headerBytes } from '../../proto/limits.js';
import type { DiskFile } from '../../server/disk/disk.js';
import { DiskError } from '../../server/disk/disk.js';
import type { Place } from '../../server/log/scan.js';
import { scanBatches, wholeBatches } from '../../server/log/scan.js';
import { fileHeaderBytes, sectorBytes } from '../../server/log/segment.js';
import { SegmentWindow } from '../../server/log/segment-files.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { seeds } from '../support/seeds.js';
import * as reference from './reference-decoder.js';

const kinds: readonly BatchKind[] = ['data', 'data', 'data', 'data', 'noop', 'cursor', 'open'];

/** Values at the limits of the fields. */
const words = [
  0,
  1,
  11,
  12,
  2 ** 21,
  batchEntriesMax,
  entryBytesMax,
  bodyBytesMax,
  2 ** 31,
  2 ** 32 - 1,
].flatMap((value) => [value, (value + 1) >>> 0, (value - 1) >>> 0]);

/** Consecutive batches with up to two alterations. */
class Sample {
  readonly start: Place;
  readonly batches: Batch[] = [];
  bytes: Buffer;
  readonly #random: RandomSource;

  constructor(seed: number) {
    const random = (this.#random = seededRandom(seed));
    const offset = this.pick([0, 1000, 2 ** 32 - 300, 2 ** 52]);
    this.start = { offset, chain: random.bytes(32).toString('hex'), term: 3, timeMs: 2 ** 40 };
    for (let count = this.below(7); count > 0; count -= 1) this.#addBatch();
    this.bytes = Buffer.concat(this.batches.flatMap((batch) => [batch.headerBytes, batch.body]));
    for (let count = this.batches.length > 0 ? this.below(3) : 0; count > 0; count -= 1)
      this.#alter();
    const length = this.below(8) === 0 ? this.below(this.bytes.length) : this.bytes.length;
    // A page is a view at any alignment, and the bytes that follow it must not be read.
    const padding = this.below(9);
    this.bytes = Buffer.concat([random.bytes(padding), this.bytes]).subarray(
      padding,
      padding + length,
    );
  }

  below(limit: number): number {
    return Math.floor(this.#random.fraction() * limit);
  }

  pick<T>(values: readonly T[]): T {
    return values[this.below(values.length)] as T;
  }

  #addBatch(): void {
    const random = this.#random;
    const last = this.batches.at(-1)?.header;
    const { term, timeMs, chain } = last ?? this.start;
    const entries = Array.from({ length: this.below(4) }, () =>
      random.bytes(this.below(this.pick([3, 130, 900]))),
    );
    const body = encodeEntries(entries);
    const fields = {
      kind: this.pick(kinds),
      offset: last === undefined ? this.start.offset : batchEnd(last),
      term: term + this.below(2),
      timeMs: timeMs + this.below(2),
      entryCount: entries.length,
      producer: random.bytes(8).toString('hex'),
      epoch: this.pick([0, Number.MAX_SAFE_INTEGER]),
      sequence: this.below(2 ** 40),
      key: random.bytes(16).toString('hex'),
      ...sumsOf(body),
    };
    this.batches.push(buildBatch(fields, body, chain));
  }

  /** Most alterations are sealed again, or they would never get past the first checksum. */
  #alter(): void {
    const index = this.below(this.batches.length);
    const { header } = this.batches[index] as Batch;
    const batch = this.bytes.subarray(
      header.offset - this.start.offset,
      batchEnd(header) - this.start.offset,
    );
    const field = this.pick([...Object.values(fieldAt), headerBytes]);
    const at = Math.min(field + this.pick([0, 0, 4]), batch.length - 4);
    const type = this.below(4);
    if (type === 0) batch.writeUInt32LE(this.pick(words), at);
    else if (type === 1)
      batch.writeUInt32LE((batch.readUInt32LE(at) + this.pick([-1, 1, 10])) >>> 0, at);
    else {
      const byte = this.below(batch.length);
      batch.writeUInt8(batch.readUInt8(byte) ^ (1 << this.below(8)), byte);
    }
    const seals = this.below(5);
    const body = batch.subarray(headerBytes);
    const { chain } = this.batches[index - 1]?.header ?? this.start;
    if (seals >= 2) batch.writeUInt32LE(crc32(body), fieldAt.bodyChecksum);
    if (seals >= 4) batch.write(digestOf(body), fieldAt.digest, 'hex');
    if (seals >= 3) batch.write(nextChain(chain, batch), fieldAt.chain, 'hex');
    if (seals >= 1)
      batch.writeUInt32LE(crc32(batch.subarray(0, fieldAt.checksum)), fieldAt.checksum);
  }
}

/** Compares results or errors, and collects the reasons of the rejections. */
class Verdicts {
  #text = '';

  async compare(seed: number, actual: () => unknown, expected: () => unknown): Promise<void> {
    const verdict = await verdictOf(expected);
    deepStrictEqual({ seed, verdict: await verdictOf(actual) }, { seed, verdict });
    const { reason, message, damage } = (verdict ?? {}) as Partial<
      Record<string, { reason?: string }>
    >;
    this.#text += `${JSON.stringify(reason ?? message ?? damage?.reason ?? 'accepted')}\n`;
  }

  /** Returns the reasons that no sample has caused. */
  missing(reasons: readonly string[]): string[] {
    return reasons.filter((reason) => !this.#text.includes(reason));
  }
}

async function verdictOf(run: () => unknown): Promise<unknown> {
  try {
    return await run();
  } catch (error) {
    if (!(error instanceof LogLogError)) throw error;
    return { code: error.code, message: error.message, end: error.end };
  }
}

/** A segment file that may have one unreadable sector. */
function windowOn({ bytes, start }: Sample, chunkBytes: number, lostAt: number): SegmentWindow {
  const content = Buffer.concat([Buffer.alloc(fileHeaderBytes), bytes]);
  const read: DiskFile['read'] = async (into, position) => {
    if (position < lostAt + sectorBytes && lostAt < position + into.length)
      throw new DiskError('EIO', 'the sector is lost');
    return content.copy(into, 0, position);
  };
  return new SegmentWindow({ read } as DiskFile, start.offset, content.length, chunkBytes);
}

const allSeeds = seeds(4000, 100_000);

t.test('headers and batches get the verdicts of the reference decoder', async (t) => {
  const verdicts = new Verdicts();
  for (const seed of allSeeds) {
    const { bytes, batches, start } = new Sample(seed);
    for (const at of [-1, ...batches.map(({ header }) => header.offset - start.offset)]) {
      await verdicts.compare(
        seed,
        () => decodeHeader(bytes, at),
        () => reference.decodeHeader(bytes, at),
      );
      await verdicts.compare(
        seed,
        () => decodeBatch(bytes, at),
        () => reference.decodeBatch(bytes, at),
      );
    }
  }
  const header = [
    'header is truncated',
    'no batch header',
    'header checksum',
    'format version',
    'flags',
    'reserved',
  ];
  const rest = [
    'body length',
    'entry count',
    '2^53',
    'body is truncated',
    'body checksum',
    'accepted',
  ];
  t.same(verdicts.missing([...header, ...rest]), []);
});

t.test('a client gives pages the verdicts of the reference decoder', async (t) => {
  const verdicts = new Verdicts();
  for (const seed of allSeeds) {
    const sample = new Sample(seed);
    const { bytes, start } = sample;
    const next = start.offset + bytes.length + Number(sample.below(20) === 0);
    const page = { offset: start.offset, next, batches: bytes, commitOffset: next, lineage: 1 };
    const offset = start.offset + sample.pick([0, 0, 0, -1, headerBytes - 1, headerBytes, 500]);
    const chain = sample.pick([start.chain, undefined]);
    await verdicts.compare(
      seed,
      () => verifyPage(page, offset),
      () => reference.verifyPage(page, offset),
    );
    await verdicts.compare(
      seed,
      () => verifyChain(checkPage(page, offset), chain),
      () => reference.verifyChain(reference.verifyPage(page, offset), chain),
    );
  }
  const page = [
    'newer version',
    'says offset',
    'page ends at',
    'does not contain',
    'its digest',
    'hash chain',
  ];
  t.same(verdicts.missing([...page, 'instead of', 'more than', 'extends beyond', 'accepted']), []);
});

t.test('a node gives pages the verdicts of the reference decoder', async (t) => {
  const verdicts = new Verdicts();
  for (const seed of allSeeds) {
    const sample = new Sample(seed);
    const { bytes, start } = sample;
    const args = [bytes, 0, start.offset, bytes.length + sample.pick([0, 0, 1, 200])] as const;
    await verdicts.compare(
      seed,
      () => wholeBatches(...args),
      () => reference.wholeBatches(...args),
    );
  }
  t.same(verdicts.missing(['found the batch', 'truncated', 'body checksum', 'accepted']), []);
});

t.test('a scan finds the batches and the damage that the reference decoder finds', async (t) => {
  const verdicts = new Verdicts();
  for (const seed of allSeeds) {
    const sample = new Sample(seed);
    const chunkBytes = sample.pick([1, 200 + sample.below(1000), 2 ** 20]);
    const lostAt =
      sample.below(8) === 0 ? fileHeaderBytes + sectorBytes * sample.below(4) : Infinity;
    const segmentBytesMax = sample.pick([2000, 2 ** 20, 2 ** 20]);
    const args = () =>
      [windowOn(sample, chunkBytes, lostAt), segmentBytesMax, sample.start] as const;
    const [actual, expected]: [unknown[], unknown[]] = [[], []];
    await verdicts.compare(
      seed,
      () => scanBatches(...args(), (batch) => actual.push([batch.header(), batch.body()])),
      () => reference.scanBatches(...args(), (...batch) => expected.push(batch)),
    );
    deepStrictEqual({ seed, batches: actual }, { seed, batches: expected });
  }
  const misfits = ['found the batch', 'follows term', 'timestamp', 'hash chain', 'next segment'];
  const damages = ['header is truncated', 'body is truncated', 'body digest', 'cannot read it'];
  t.same(
    verdicts.missing([...misfits, ...damages, 'batch kind', 'format version', 'accepted']),
    [],
  );
});
