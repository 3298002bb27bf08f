/** Values in memory, with second-chance eviction: a hit only sets a flag, where an LRU list would reorder the map. */
import type { CachedValue } from './decoded-values.js';

/** The approximate memory cost of a key and its map entry. */
const overheadBytes = 100;

interface Slot<Value> {
  value: Value;
  /** Read since it was added, or since eviction last passed it. */
  isUsed: boolean;
}

export function costOf(value: CachedValue | undefined): number {
  return overheadBytes + (value?.length ?? 0);
}

export class ValueCache<Value extends CachedValue> {
  readonly #slots = new Map<string, Slot<Value>>();
  readonly #bytesMax: number;
  readonly #isPinned: (key: string) => boolean;
  #bytes = 0;

  /** Pinned values are never evicted. */
  constructor(bytesMax: number, isPinned: (key: string) => boolean) {
    this.#bytesMax = bytesMax;
    this.#isPinned = isPinned;
  }

  /** The approximate memory of the values. */
  get bytes(): number {
    return this.#bytes;
  }

  get(key: string): Value | undefined {
    const slot = this.#slots.get(key);
    if (slot !== undefined) slot.isUsed = true;
    return slot?.value;
  }

  /** Like `get`, for scans, which must not displace the working set. */
  peek(key: string): Value | undefined {
    return this.#slots.get(key)?.value;
  }

  /** Undefined removes the key. Returns the value that was cached before. */
  set(key: string, value: Value | undefined): Value | undefined {
    const slot = this.#slots.get(key);
    const before = slot?.value;
    if (before !== undefined) this.#bytes -= costOf(before);
    if (value === undefined) {
      this.#slots.delete(key);
      return before;
    }
    if (slot === undefined) this.#slots.set(key, { value, isUsed: false });
    else slot.value = value;
    this.#bytes += costOf(value);
    if (this.#bytes > this.#bytesMax) this.#evict();
    return before;
  }

  clear(): void {
    this.#slots.clear();
    this.#bytes = 0;
  }

  #evict(): void {
    for (let pass = 0; pass < 2; pass += 1) {
      for (const [key, slot] of this.#slots) {
        if (this.#bytes <= this.#bytesMax / 2) return;
        if (!slot.isUsed && !this.#isPinned(key)) this.set(key, undefined);
        slot.isUsed = false;
      }
    }
  }
}
