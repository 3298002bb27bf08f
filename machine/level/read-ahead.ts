/**
 * Serves reads of a snapshot in key order from LevelDB's iterator, which is several times as fast as point reads. The iterator is
 * asynchronous and the reads are not, so it runs ahead of them. A key that it has not delivered needs a point read.
 */
import type { StoredValue } from '../store/state-disk.js';
import type { LevelSnapshot } from './level-source.js';
import type { Database } from './level-database.js';

/** More would not be read before V8 moves them to the old generation. */
const sliceEntriesMax = 512;
const sliceBytesMax = 2 ** 19;

const slicesMax = 3;

type Slice = readonly (readonly [key: string, record: StoredValue])[];

export class ReadAhead {
  readonly snapshot: LevelSnapshot;
  readonly #database: Database;
  readonly #slices: Slice[] = [];
  /** The position in the first slice. */
  #at = 0;
  /** The next slice starts after this key. */
  #after = '';
  /** Whether a record that is not text was requested since the last fetch. Otherwise the next slice has strings. */
  #needsBytes = false;
  /** idle → fetching → idle; either → ended, at the end of the database, after a failure, or on `close`. */
  #state: 'idle' | 'fetching' | 'ended' = 'idle';

  constructor(database: Database) {
    this.#database = database;
    this.snapshot = database.snapshot();
  }

  /** Drops the entries before the key. */
  take(key: string, isText: boolean): StoredValue | undefined {
    this.#needsBytes ||= !isText;
    for (let slice; (slice = this.#slices[0]) !== undefined; this.#at = 0) {
      for (let entry; (entry = slice[this.#at]) !== undefined; this.#at += 1) {
        if (entry[0] === key) return isText || typeof entry[1] !== 'string' ? entry[1] : undefined;
        // LevelDB orders by UTF-8, which differs from `<` for some characters.
        if (entry[0] > key) return undefined;
      }
      this.#slices.shift();
      if (this.#slices.length > 0) void this.#fetch();
    }
    if (key > this.#after) this.#after = key;
    void this.#fetch();
    return undefined;
  }

  close(): void {
    this.#state = 'ended';
    this.#slices.length = 0;
    void this.snapshot.close();
  }

  async #fetch(): Promise<void> {
    if (this.#state !== 'idle') return;
    this.#state = 'fetching';
    const valueEncoding = this.#needsBytes ? 'buffer' : 'utf8';
    this.#needsBytes = false;
    while (this.#slices.length < slicesMax) {
      const after = this.#after;
      // A point read reports the failure.
      const slice = await this.#sliceAfter(after, valueEncoding).catch(() => []);
      const last = slice.at(-1)?.[0];
      if (last === undefined || this.#state !== 'fetching') return void (this.#state = 'ended');
      this.#slices.push(slice);
      if (this.#after === after || last > this.#after) this.#after = last;
    }
    this.#state = 'idle';
  }

  /** Each slice has its own iterator, because an open one keeps LevelDB from deleting tables. */
  async #sliceAfter(gt: string, valueEncoding: string): Promise<Slice> {
    const iterator = this.#database.iterator<string, StoredValue>({
      gt,
      snapshot: this.snapshot,
      valueEncoding,
      highWaterMarkBytes: sliceBytesMax,
    });
    try {
      return await iterator.nextv(sliceEntriesMax);
    } finally {
      await iterator.close();
    }
  }
}
