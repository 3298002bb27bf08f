/**
 * Checks that the log holds what a benchmark has appended: every entry, once, in order, at the
 * offset that was acknowledged. Takes constant memory, however many entries there are.
 */
import { randomBytes } from 'node:crypto';
import type { Position } from '../../../index.js';
import type { StoredEntry } from '../../../proto/entries.js';

export interface LedgerCheck {
  /** Acknowledged entries, including those of the warm-up. */
  readonly appended: number;
  readonly found: number;
  /** Entries that do not follow the one before them. */
  readonly breaks: number;
  /** Whether the entries in the sample are at the offsets that were acknowledged. */
  readonly offsetsAgree: boolean;
  readonly ok: boolean;
}

/** A hash of entries and their offsets. Their order does not matter. */
class Fingerprint {
  #low = 0;
  #high = 0;

  add(counter: number, offset: number): void {
    const mixed = mix(mix(mix(mix(0, counter), counter / 2 ** 32), offset), offset / 2 ** 32);
    this.#low = (this.#low + mixed) | 0;
    this.#high = (this.#high + mix(mixed, 1)) | 0;
  }

  equals(other: Fingerprint): boolean {
    return this.#low === other.#low && this.#high === other.#high;
  }
}

/** A round of MurmurHash3's finalizer. */
function mix(hash: number, value: number): number {
  let bits = Math.imul(hash ^ value, 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35) + 0x9e3779b9;
  return (bits ^ (bits >>> 16)) | 0;
}

export class Ledger {
  readonly payload: Payload;
  readonly #sampledEvery: number;
  readonly #acknowledged = new Fingerprint();
  #appended = 0;
  #from = Infinity;
  #to = 0;

  /** Checks the offset of one entry in `sampledEvery`, a power of two up to 256. */
  constructor(payload: Payload, sampledEvery: number) {
    this.payload = payload;
    this.#sampledEvery = sampledEvery;
  }

  get appended(): number {
    return this.#appended;
  }

  /** Turns `entry` into the next one and returns its sequence. */
  next(entry: Buffer): number {
    const sequence = this.#appended;
    this.payload.stamp(entry, sequence);
    this.#appended = sequence + 1;
    return sequence;
  }

  isSampled(sequence: number): boolean {
    return sequence % this.#sampledEvery === 0;
  }

  /** To be called once for every entry in the sample. */
  acknowledged(sequence: number, position: Omit<Position, 'position'>): void {
    this.#acknowledged.add(sequence % this.payload.modulus, position.offset);
    this.#from = Math.min(this.#from, position.offset);
    this.reaches(position);
  }

  /** To be called for the last entry too, which may not be in the sample. */
  reaches({ end }: Pick<Position, 'end'>): void {
    this.#to = Math.max(this.#to, end);
  }

  /** The part of the log that holds the entries, perhaps among others. */
  get range(): { readonly from: number; readonly to: number } {
    return { from: Math.min(this.#from, this.#to), to: this.#to };
  }

  /** Takes the entries of `range`. */
  async compare(
    entries: AsyncIterable<StoredEntry>,
    onRead: (offset: number) => void,
  ): Promise<LedgerCheck> {
    const { payload } = this;
    const actual = new Fingerprint();
    let found = 0;
    let breaks = 0;
    let expected = 0;
    for await (const { offset, data } of entries) {
      const counter = payload.counterOf(data);
      if (counter === undefined) continue;
      if (counter !== expected) breaks += 1;
      expected = (counter + 1) % payload.modulus;
      if (this.isSampled(counter)) actual.add(counter, offset);
      found += 1;
      if (found % 1024 === 0) onRead(offset);
    }
    const appended = this.#appended;
    const offsetsAgree = actual.equals(this.#acknowledged);
    const ok = found === appended && breaks === 0 && offsetsAgree;
    return { appended, found, breaks, offsetsAgree, ok };
  }
}

/** Enough to count 2^48 entries. Smaller entries are nothing but counter, which starts over. */
const counterBytesMax = 6;

/** Entries of one size: a counter, and random bytes that distinguish this run from others. */
export class Payload {
  readonly entryBytes: number;
  /** Counters are below this. */
  readonly modulus: number;
  readonly #counterBytes: number;
  readonly #pattern: Buffer;

  constructor(entryBytes: number) {
    this.entryBytes = entryBytes;
    this.#counterBytes = Math.min(entryBytes, counterBytesMax);
    this.modulus = 2 ** (8 * this.#counterBytes);
    this.#pattern = randomBytes(entryBytes);
  }

  /** A buffer that can be stamped repeatedly. */
  entry(): Buffer {
    return Buffer.from(this.#pattern);
  }

  stamp(entry: Buffer, sequence: number): void {
    entry.writeUIntLE(sequence % this.modulus, 0, this.#counterBytes);
  }

  /** Undefined if the entry is not of this run. */
  counterOf(entry: Buffer): number | undefined {
    if (entry.length !== this.entryBytes) return undefined;
    const from = this.#counterBytes;
    const { entryBytes } = this;
    if (entry.compare(this.#pattern, from, entryBytes, from, entryBytes) !== 0) return undefined;
    return entry.readUIntLE(0, from);
  }
}
