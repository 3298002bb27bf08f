/** Values in memory, with second-chance eviction: a hit only sets a flag, where an LRU list would reorder the map. */
import type { CachedValue } from './decoded-values.js';

/** An allowance for the key of a value. */
const overheadBytes = 100;

/** The further memory of a slot, its map entry and the objects of a decoded value. */
const slotBytes = 250;

/** Once the cache is half full, it admits one in this many values that are read. */
const admissionInterval = 8;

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
  /** The memory above which values are evicted. It exceeds the limit while most values are pinned. */
  #evictionBytes: number;
  #offers = 0;
  #onProbation: string | undefined;

  /** Pinned values are never evicted. */
  constructor(bytesMax: number, isPinned: (key: string) => boolean) {
    this.#bytesMax = this.#evictionBytes = bytesMax;
    this.#isPinned = isPinned;
  }

  /** The approximate size of the keys and values. */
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
    if (this.#memoryBytes > this.#evictionBytes) this.#evict();
    return before;
  }

  /**
   * Adds a value that was read from the disk. Unless it is admitted, the next such value replaces it. Values that are read
   * only once would otherwise reach V8's old generation and die there, and those that are read often are soon admitted.
   */
  offer(key: string, value: Value): void {
    const last = this.#onProbation;
    this.#onProbation = undefined;
    if (last !== undefined && !this.#isPinned(last)) this.set(last, undefined);
    this.set(key, value);
    const isFilled = this.#memoryBytes > this.#bytesMax / 2;
    if (isFilled && (this.#offers += 1) % admissionInterval !== 0) this.#onProbation = key;
  }

  clear(): void {
    this.#slots.clear();
    this.#bytes = 0;
  }

  get #memoryBytes(): number {
    return this.#bytes + slotBytes * this.#slots.size;
  }

  #evict(): void {
    for (let pass = 0; pass < 2; pass += 1) {
      for (const [key, slot] of this.#slots) {
        if (this.#memoryBytes <= this.#bytesMax / 2) break;
        if (!slot.isUsed && !this.#isPinned(key)) this.set(key, undefined);
        slot.isUsed = false;
      }
    }
    this.#evictionBytes = Math.max(this.#bytesMax, this.#memoryBytes + this.#bytesMax / 4);
  }
}
