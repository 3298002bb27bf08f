/**
 * Counters in shared memory, by which the node's thread tells the application's thread that keys have changed
 * (keys/key-cache.ts). The node increments them while it applies a command, and so before any caller can learn of the change.
 *
 * Element 0 is 1 once the node has begun to close. Element 1 counts the changes that concern all keys. Each further element
 * counts the changes of the keys with one hash.
 */
import type { Clock } from '../../common/clock.js';

const closedAt = 0;
const allKeysAt = 1;
const firstKeyAt = 2;
const keyCounters = 2 ** 16;

/** The clock of TTLs may gain this much on the monotonic clock before all stamps change. */
export const timeGainMsMax = 1000;

/** FNV-1a of the characters from `start` on. */
export function hashOfKey(key: string, start = 0): number {
  let hash = 0x811c9dc5;
  for (let at = start; at < key.length; at += 1)
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return hash ^ (hash >>> 16);
}

/** A number that changes whenever a key with this hash does. It is NaN, which equals no stamp, once the node closes. */
export function stampOf(counters: Int32Array, hash: number): number {
  if (Atomics.load(counters, closedAt) === 1) return Number.NaN;
  return Atomics.load(counters, allKeysAt) + Atomics.load(counters, counterOf(hash));
}

function counterOf(hash: number): number {
  return firstKeyAt + (hash & (keyCounters - 1));
}

/** The node's side. It outlasts the replicas of one node. */
export class KeyStamps {
  readonly counters = new Int32Array(
    new SharedArrayBuffer((firstKeyAt + keyCounters) * Int32Array.BYTES_PER_ELEMENT),
  );
  readonly #clock: Clock;
  /** The least difference between the steady time of a command and the monotonic time, since all stamps last changed. */
  #leadMs = Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The keys are as stored, with a prefix of one character. */
  applied(changedKeys: readonly string[], steadyMs: number): void {
    for (const key of changedKeys) Atomics.add(this.counters, counterOf(hashOfKey(key, 1)), 1);
    const leadMs = steadyMs - this.#clock.monotonicMs();
    // A step of the wall clock expires keys without changing them, even if it is then reversed.
    if (leadMs > this.#leadMs + timeGainMsMax) this.changeAll();
    this.#leadMs = Math.min(this.#leadMs, leadMs);
  }

  changeAll(): void {
    this.#leadMs = Infinity;
    Atomics.add(this.counters, allKeysAt, 1);
  }

  /** Must precede the release of the directory's lock. */
  close(): void {
    Atomics.store(this.counters, closedAt, 1);
  }
}
