/**
 * Answers a repeated `keys.get` in the application's thread, if its process runs the only node of the cluster
 * (docs/internals/architecture.md#repeated-reads-of-keys).
 *
 * An entry has the stamp that its key had before the read was sent (service/key-stamps.ts), and is current while the key still has
 * that stamp. A key is cached at its second read with one stamp, so that values which are read once cost no memory and displace no others.
 */
import type { Clock } from '../../common/clock.js';
import type { LocalRelay } from '../../proto/local-relay.js';
import { lengthOf } from './encoded-value.js';
import { hashOfKey, stampOf, timeGainMsMax } from '../service/key-stamps.js';
import type { FoundKey } from './operations.js';

export const cachedBytesMax = 8 * 2 ** 20;
export const cachedLengthMax = 16 * 2 ** 10;
const entryOverheadBytes = 250;

/** A Bloom filter of the values that have been read. Each sets three bits of one word, and it is cleared at two for each word. */
const filterWords = 2 ** 14;
const filteredKeysMax = 2 * filterWords;
const stampSpread = 0x9e37_79b1;

/** Close to the end of a key, only the node can decide. */
const ttlMsMin = 2 * timeGainMsMax;

/** The age of an entry counts from before its read, so a slow read would make the remaining TTL too short. */
const expiringReadMsMax = 100;

/** A loop of reads must not starve the event loop. Beyond either limit, the node answers until the next turn. */
export const turnMsMax = 5;
export const turnHitsMax = 8192;

/** The state before a read. */
export interface ReadStart {
  readonly counters: Int32Array;
  readonly hash: number;
  readonly stamp: number;
  readonly monotonicMs: number;
  readonly wallMs: number;
}

interface Entry {
  start: ReadStart;
  found: FoundKey | null;
}

export class KeyCache {
  readonly #clock: Clock;
  readonly #local: Pick<LocalRelay, 'keyStamps'>;
  readonly #entries = new Map<string, Entry>();
  #bytes = 0;
  #turnHits = 0;
  /** The monotonic time of the first hit in this turn of the event loop. */
  #turnStartMs = 0;
  #filter: Int32Array | undefined;
  #filteredKeys = 0;
  /** Only for the filter, because they may be outdated. Asking for the current ones checks the node's thread, which is slow. */
  #lastCounters: Int32Array | undefined;

  constructor(clock: Clock, local: Pick<LocalRelay, 'keyStamps'>) {
    this.#clock = clock;
    this.#local = local;
  }

  /** Returns null for an absent key, and undefined if the node must answer. */
  find(key: string): FoundKey | null | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined) return undefined;
    const { start, found } = entry;
    if (start.stamp !== stampOf(start.counters, start.hash)) return undefined;
    if (start.counters !== this.#local.keyStamps) return undefined;
    const nowMs = this.#clock.monotonicMs();
    if (!this.#fitsIntoTurn(nowMs)) return undefined;
    if (found?.ttlMs === undefined) return found;
    const ttlMs = found.ttlMs - Math.ceil(this.#ageMs(start, nowMs));
    if (ttlMs < ttlMsMin) return undefined;
    return { version: found.version, ttlMs, json: found.json, base64: found.base64 };
  }

  /** Must precede the read. Returns undefined if its result is not to be cached. */
  beginRead(key: string): ReadStart | undefined {
    const hash = hashOfKey(key);
    const lastStamp = this.#lastCounters === undefined ? 0 : stampOf(this.#lastCounters, hash);
    if (!this.#noteRead(hash + Math.imul(lastStamp, stampSpread))) return undefined;
    const counters = (this.#lastCounters = this.#local.keyStamps);
    if (counters === undefined) {
      this.#clear();
      return undefined;
    }
    const clock = this.#clock;
    const stamp = stampOf(counters, hash);
    return { counters, hash, stamp, monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  add(key: string, start: ReadStart, found: FoundKey | null): void {
    const length = lengthOf(found ?? undefined);
    if (length > cachedLengthMax) return;
    if (found?.ttlMs !== undefined && this.#ageMs(start) > expiringReadMsMax) return;
    if (this.#bytes >= cachedBytesMax) this.#clear();
    const entry = this.#entries.get(key);
    // A character takes up to two bytes.
    if (entry === undefined) {
      this.#bytes += entryOverheadBytes + 2 * (key.length + length);
      // The caller's key may be a slice, which would keep a much longer string in memory.
      this.#entries.set(structuredClone(key), { start, found });
    } else {
      this.#bytes += 2 * (length - lengthOf(entry.found ?? undefined));
      entry.start = start;
      entry.found = found;
    }
  }

  #fitsIntoTurn(nowMs: number): boolean {
    if ((this.#turnHits += 1) === 1) {
      this.#turnStartMs = nowMs;
      this.#clock.soon(this.#endTurn);
    }
    return this.#turnHits <= turnHitsMax && nowMs - this.#turnStartMs <= turnMsMax;
  }

  readonly #endTurn = (): void => void (this.#turnHits = 0);

  /** Returns whether a key with this hash has been read recently. */
  #noteRead(hash: number): boolean {
    const filter = (this.#filter ??= new Int32Array(filterWords));
    const index = hash & (filterWords - 1);
    // A shift uses the lowest five bits of its count.
    const bits = (1 << (hash >>> 14)) | (1 << (hash >>> 19)) | (1 << (hash >>> 24));
    const word = filter[index] ?? 0;
    if ((word & bits) === bits) return true;
    filter[index] = word | bits;
    if ((this.#filteredKeys = (this.#filteredKeys + 1) % filteredKeysMax) === 0) filter.fill(0);
    return false;
  }

  /** TTLs pass with the faster of the two clocks. */
  #ageMs({ monotonicMs, wallMs }: ReadStart, nowMs = this.#clock.monotonicMs()): number {
    return Math.max(nowMs - monotonicMs, this.#clock.wallMs() - wallMs);
  }

  #clear(): void {
    if (this.#bytes > 0) this.#entries.clear();
    this.#bytes = 0;
  }
}
