/** Tracks the changes that a key-value store has not written yet, and decides when they make a batch. */
import { budgetBytes } from '../../common/memory-limit.js';
import type { CachedValue } from './decoded-values.js';
import type { Change } from './state-disk.js';
import type { ValueCache } from './value-cache.js';
import { costOf } from './value-cache.js';

/**
 * After a command that adds this many bytes, batches are a quarter of their usual size. Bulk data is rarely overwritten,
 * so buffering saves no writes, and LevelDB keeps several copies of each batch in memory.
 */
const bulkBytesMin = 256 * 2 ** 10;

/**
 * On a full disk, changes wait in memory: two batches of up to twice their size, plus this margin. The margin covers what
 * the log can still accept in its preallocated space, so that a restart can apply every command.
 */
const shortageBytesMax = 16 * 2 ** 20;

/** LevelDB takes a batch in one turn, and its size alone would allow tens of thousands of small changes. */
const batchDeletionsMax = 4096;
const batchChangesMax = 16_384;

export class WriteBuffer {
  /** Growth of the state in the last transaction, which resets it. Small appends to many large values are not bulk data. */
  growthBytes = 0;
  /** Growth of the state from all changes that are not on disk yet. Negative if the state has shrunk. */
  unwrittenBytes = 0;
  readonly #values: ValueCache<CachedValue>;
  /** The usual size of a batch. */
  readonly #batchBytes: number;
  /** Independent of the memory limit, because it decides whether a command is applied. */
  readonly #exhaustedBytes: number;
  /** Keys changed since the last write began. */
  #dirty = new Set<string>();
  /** Dirty keys that are not on disk. Deleting one of them needs no write. */
  readonly #added = new Set<string>();
  #dirtyBytes = 0;
  /** Deletions from the disk since the last write began. */
  #deletions = 0;
  /** Keys of the write in progress, and its share of `unwrittenBytes`. */
  #inFlight: ReadonlySet<string> = new Set();
  #inFlightBytes = 0;

  constructor(values: ValueCache<CachedValue>, batchBytes: number, memoryLimitBytes?: number) {
    this.#values = values;
    this.#batchBytes = budgetBytes(batchBytes, memoryLimitBytes);
    this.#exhaustedBytes = 4 * batchBytes + shortageBytesMax;
  }

  /**
   * Whether a write should begin. Changes that mostly replace stored bytes get the size of two batches: otherwise, values that
   * grow in small steps and together exceed one batch would all be written again after each step.
   */
  get isDue(): boolean {
    const addedBytes = this.unwrittenBytes - this.#inFlightBytes;
    return this.#fills(1, 2 * addedBytes < this.#dirtyBytes ? 2 : 1);
  }

  /** Whether the machine must wait for the write in progress. */
  get isOverdue(): boolean {
    return this.#fills(2, 2);
  }

  #fills(batchesByCount: number, batchesBySize: number): boolean {
    const batchBytes = this.growthBytes >= bulkBytesMin ? this.#batchBytes / 4 : this.#batchBytes;
    return (
      this.#dirtyBytes >= batchesBySize * batchBytes ||
      this.#deletions >= batchesByCount * batchDeletionsMax ||
      this.#dirty.size >= batchesByCount * batchChangesMax
    );
  }

  /** Whether the dirty keys fill a batch of the usual size. */
  get hasFullBatch(): boolean {
    return this.#dirtyBytes >= this.#batchBytes;
  }

  /** Whether the changes that wait for a full disk have reached their memory limit. */
  get isExhausted(): boolean {
    return this.#dirtyBytes >= this.#exhaustedBytes;
  }

  isUnwritten(key: string): boolean {
    return this.#dirty.has(key) || this.#inFlight.has(key);
  }

  unwrittenValues(): Map<string, CachedValue | undefined> {
    const keys = [...this.#dirty, ...this.#inFlight];
    return new Map(keys.map((key) => [key, this.#values.peek(key)]));
  }

  /** Returns whether the key was already dirty. */
  markDirty(key: string): boolean {
    const wasDirty = this.#dirty.has(key);
    if (!wasDirty) this.#dirty.add(key);
    return wasDirty;
  }

  markAdded(key: string): void {
    this.#added.add(key);
  }

  /** Updates the sizes after a marked key has changed from `before` to `value`. */
  account(
    key: string,
    before: CachedValue | undefined,
    value: CachedValue | undefined,
    wasDirty: boolean,
  ): void {
    const grownBytes = costOf(value) - costOf(before);
    this.growthBytes += grownBytes;
    this.unwrittenBytes += grownBytes;
    if (wasDirty) this.#dirtyBytes -= costOf(before);
    if (value === undefined && this.#added.delete(key)) return void this.#dirty.delete(key);
    this.#dirtyBytes += costOf(value);
    if (value === undefined) this.#deletions += 1;
  }

  /** Returns the changes to write. Their values stay pinned in the cache until `endWrite`. */
  beginWrite(): Change[] {
    const changes = Array.from(this.#dirty, (key): Change => [key, this.#values.peek(key)]);
    this.#inFlight = this.#dirty;
    this.#inFlightBytes = this.unwrittenBytes;
    this.#dirty = new Set();
    this.#added.clear();
    this.#dirtyBytes = this.#deletions = 0;
    return changes;
  }

  endWrite(): void {
    this.#inFlight = new Set();
    this.unwrittenBytes -= this.#inFlightBytes;
    this.#inFlightBytes = 0;
  }

  /** Makes the keys of a failed write dirty again. Any of them may have reached the disk. */
  abortWrite(): void {
    for (const key of this.#inFlight) {
      this.#added.delete(key);
      if (!this.#dirty.has(key)) this.#dirtyBytes += costOf(this.#values.peek(key));
      this.#dirty.add(key);
    }
    this.#inFlight = new Set();
    this.#inFlightBytes = 0;
  }

  clear(): void {
    this.#dirty.clear();
    this.#added.clear();
    this.#inFlight = new Set();
    this.#dirtyBytes = this.#deletions = this.unwrittenBytes = 0;
  }
}
