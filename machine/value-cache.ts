/** Values in memory, with second-chance eviction: a hit only sets a flag, where an LRU list would reorder the map. */
import type { StoredValue } from './state-disk.js';

/** The approximate memory cost of a key and its map entry. */
const overheadBytes = 100;

interface Slot {
  value: StoredValue;
  /** Read since it was added, or since eviction last passed it. */
  isUsed: boolean;
}

export function costOf(value: StoredValue | undefined): number {
  return overheadBytes + (value?.length ?? 0);
}

export class ValueCache {
  readonly #slots = new Map<string, Slot>();
  readonly #bytesMax: number;
  readonly #isPinned: (key: string) => boolean;
  #bytes = 0;

  /** Pinned values are never evicted. */
  constructor(bytesMax: number, isPinned: (key: string) => boolean) {
    this.#bytesMax = bytesMax;
    this.#isPinned = isPinned;
  }

  get(key: string): StoredValue | undefined {
    const slot = this.#slots.get(key);
    if (slot !== undefined) slot.isUsed = true;
    return slot?.value;
  }

  /** Like `get`, for scans, which must not displace the working set. */
  peek(key: string): StoredValue | undefined {
    return this.#slots.get(key)?.value;
  }

  /** Undefined removes the key. Returns the value that was cached before. */
  set(key: string, value: StoredValue | undefined): StoredValue | undefined {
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
