/**
 * Compacts a LevelDB whose tables are much larger than its live data. LevelDB itself compacts only as more is written,
 * so deleted data would otherwise stay.
 */
import type { Database } from './level-database.js';
import type { OrderedKeys } from '../index/key-index.js';

/** Tables may exceed twice the live data by this much. */
const slackBytes = 4 * 2 ** 20;

/** The cost of a key in a table, beside its bytes. */
const keyOverheadBytes = 32;

/** A compaction proceeds in ranges of this many keys, because closing the database waits for the current range. */
const rangeKeys = 4096;

export interface CompactionParts {
  readonly database: Database;
  /** The live keys, without `keyPrefix`. */
  readonly keys: OrderedKeys;
  readonly keyPrefix: string;
  /** The approximate size of the keys and values that the database has now. */
  readonly liveBytes: () => number;
}

export class LevelCompaction {
  readonly #parts: CompactionParts;
  #running: Promise<void> | undefined;
  #isDue = false;
  #isClosed = false;
  /** What the tables exceeded their bound by after the last compaction, which another would not free either. */
  #excessBytes = 0;

  constructor(parts: CompactionParts) {
    this.#parts = parts;
  }

  /** Call after a write. */
  review(): void {
    this.#isDue = true;
    // LevelDB reports a failed compaction again with the next write.
    this.#running ??= this.#run()
      .catch(() => undefined)
      .finally(() => (this.#running = undefined));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#running;
  }

  async #run(): Promise<void> {
    while (this.#isDue && !this.#isClosed) {
      this.#isDue = false;
      const excessBytes = await this.#measure();
      if (excessBytes <= 0) this.#excessBytes = 0;
      if (excessBytes <= this.#excessBytes) continue;
      await this.#compact();
      this.#excessBytes = this.#isDue ? 0 : Math.max(0, 2 * (await this.#measure()));
    }
  }

  async #measure(): Promise<number> {
    const { database, keys, liveBytes } = this.#parts;
    const tableBytes = await database.approximateSize('\0', '\x7f');
    return tableBytes - 2 * (liveBytes() + keys.size * keyOverheadBytes) - slackBytes;
  }

  async #compact(): Promise<void> {
    const { database, keys, keyPrefix } = this.#parts;
    let from = '\0';
    for (const key of keys.every(rangeKeys)) {
      if (this.#isClosed) return;
      await database.compactRange(from, keyPrefix + key);
      from = keyPrefix + key;
    }
    await database.compactRange(from, '\x7f');
  }
}
