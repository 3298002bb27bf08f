/**
 * Serves reads of a snapshot in key order from LevelDB's iterator, which is several times as fast as point reads. The iterator is
 * asynchronous and the reads are not, so it runs ahead of them. A key that it has not delivered needs a point read.
 */
import type { StoredValue } from '../store/state-disk.js';
import type { Slice, SliceRequest } from './level-slices.js';

/** More would not be read before V8 moves them to the old generation. */
const sliceEntriesMax = 512;
const sliceBytesMax = 2 ** 19;

const slicesMax = 3;

/** Reads a slice while nothing is written. It calls `request` when its turn has come. */
type ReadSlice = (request: () => SliceRequest) => Promise<Slice>;

export class ReadAhead {
  readonly #readSlice: ReadSlice;
  readonly #slices: Slice[] = [];
  /** The position in the first slice. */
  #at = 0;
  /** The next slice starts after this key. */
  #after = '';
  /** Whether a record that is not text was requested since the last fetch. Otherwise the next slice has strings. */
  #needsBytes = false;
  /** idle → fetching → idle; either → ended, at the end of the database, after a failure, or on `close`. */
  #state: 'idle' | 'fetching' | 'ended' = 'idle';

  constructor(readSlice: ReadSlice) {
    this.#readSlice = readSlice;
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
  }

  async #fetch(): Promise<void> {
    if (this.#state !== 'idle') return;
    this.#state = 'fetching';
    const valueEncoding = this.#needsBytes ? 'buffer' : 'utf8';
    this.#needsBytes = false;
    while (this.#slices.length < slicesMax) {
      let after = '';
      // A point read reports the failure.
      const slice = await this.#readSlice(() => {
        // Point reads may have advanced during the wait.
        after = this.#after;
        return { after, valueEncoding, entriesMax: sliceEntriesMax, bytesMax: sliceBytesMax };
      }).catch(() => []);
      const last = slice.at(-1)?.[0];
      if (last === undefined || this.#state !== 'fetching') return void (this.#state = 'ended');
      this.#slices.push(slice);
      if (this.#after === after || last > this.#after) this.#after = last;
    }
    this.#state = 'idle';
  }
}
