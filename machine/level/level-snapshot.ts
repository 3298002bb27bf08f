/**
 * A copy-on-write snapshot of a LevelDB, which is read once, in key order. LevelDB's own snapshots make it return outdated
 * values (shadowed-records.ts), so the store takes none.
 *
 * Before a batch changes a key that the snapshot has yet to read, the key's record is kept. All other keys are read from
 * the database. A key is kept at most once, so the kept records never exceed the size of the state. The memory is a fixed
 * buffer, and at most 8 bytes for each unread key.
 */
import { LogLogError } from '../../proto/errors.js';
import { StoreFailure } from '../failures.js';
import { absent, bytesIn, isInFile } from '../index/index-entry.js';
import type { KeyPage } from '../index/key-page.js';
import type { FrozenPages } from '../index/sorted-keys.js';
import type { Change } from '../store/state-disk.js';
import type { KeptRecords } from './kept-records.js';
import type { Database } from './level-database.js';
import { keyPrefix } from './level-records.js';
import type { Pin } from './value-files.js';

/** The records of a batch are fetched in slices, because a small batch can delete large values. */
const sliceKeysMax = 1024;
const sliceBytesMax = 2 ** 20;

/** Stands in for a record that the database lacks. Reading it reports damage. */
const missingRecord = Buffer.alloc(0);

/** A key whose record must be kept, and the element that receives its position. */
interface Slot {
  readonly key: string;
  readonly positions: Float64Array;
  readonly at: number;
}

export class LevelSnapshot implements Pin {
  lastFile = Infinity;
  from = '';
  readonly #pages: FrozenPages;
  /** The page of the last read, and its last key. */
  #current: { readonly page: KeyPage; readonly lastKey: string } | undefined;
  readonly #records: KeptRecords;
  /** For each key of a page, the position of its kept record, or 0. */
  readonly #positions = new Map<KeyPage, Float64Array>();
  #failure: LogLogError | undefined;

  constructor(pages: FrozenPages, records: KeptRecords) {
    this.#pages = pages;
    this.#records = records;
  }

  /** Call before the changes are written. If the records cannot be stored, the snapshot fails instead of the write. */
  async keep(changes: readonly Change[], database: Database): Promise<void> {
    for (const slots of this.#slicesOf(changes)) {
      const keys = slots.map(({ key }) => keyPrefix + key);
      const records = await database.getMany(keys, { fillCache: false });
      try {
        const kept = await this.#records.append(records.map((each) => each ?? missingRecord));
        for (const [i, { positions, at }] of slots.entries()) positions[at] = kept[i] ?? 0;
      } catch (error) {
        this.#failure = new StoreFailure(error, true);
        return this.close();
      }
    }
  }

  /** Advances to the key. Returns its kept record, or undefined if the database still has the right one. */
  take(key: string): Buffer | undefined {
    if (this.#failure !== undefined) throw this.#failure;
    this.from = key;
    while (this.#current === undefined || key > this.#current.lastKey) {
      if (this.#current !== undefined) this.#positions.delete(this.#current.page);
      const page = this.#pages.next();
      if (page === undefined) return undefined;
      this.#current = { page, lastKey: page.keyAt(page.count - 1) };
    }
    const { page } = this.#current;
    const position = this.#positions.get(page)?.[page.find(key)] ?? 0;
    return position === 0 ? undefined : this.#records.read(position);
  }

  /** Must not overlap `keep`. */
  close(): Promise<void> {
    this.#failure ??= new LogLogError('CANCELLED', 'the store was closed during a snapshot');
    this.#pages.close();
    this.#positions.clear();
    return this.#records.close();
  }

  *#slicesOf(changes: readonly Change[]): Generator<Slot[], void> {
    let slots: Slot[] = [];
    let bytes = 0;
    for (const [key] of changes) {
      const page = key < this.from ? undefined : this.#pages.pageWith(key);
      if (page === undefined) continue;
      const at = page.find(key);
      const entry = page.numberAt(at);
      if (entry === absent) continue;
      const positions = this.#positions.get(page) ?? new Float64Array(page.count);
      if (positions[at] !== 0) continue;
      this.#positions.set(page, positions);
      slots.push({ key, positions, at });
      if (!isInFile(entry)) bytes += bytesIn(entry);
      if (slots.length < sliceKeysMax && bytes < sliceBytesMax) continue;
      yield slots;
      [slots, bytes] = [[], 0];
    }
    if (slots.length > 0) yield slots;
  }
}
