/**
 * Reads a LevelDB in slices, between which it may be written.
 *
 * An iterator holds a snapshot of LevelDB, so it must be closed before a write (shadowed-records.ts). But classic-level frees
 * an iterator's last slice only in a major garbage collection, and V8 does not know its size: with an iterator for each
 * slice, a scan can hold the whole store in memory. So consecutive slices share an iterator, whose last read is a single entry.
 */
import type { Iterator } from 'classic-level';
import type { StoredValue } from '../store/state-disk.js';
import type { Database } from './level-database.js';

export type Slice = readonly (readonly [key: string, record: StoredValue])[];

export interface SliceRequest {
  /** The slice starts after this key. */
  readonly after: string;
  readonly valueEncoding: 'buffer' | 'utf8';
  readonly entriesMax: number;
  readonly bytesMax: number;
}

/** Its calls must not overlap. */
export class SliceReader {
  /** `next` is the request that the iterator would answer. */
  #open:
    { readonly iterator: Iterator<Database, string, StoredValue>; next: SliceRequest } | undefined;

  get isOpen(): boolean {
    return this.#open !== undefined;
  }

  /** The slice is empty at the end of the database. Call `release` before the database is written or closed. */
  async read(database: Database, request: SliceRequest): Promise<Slice> {
    const { after, valueEncoding, entriesMax, bytesMax } = request;
    const next = this.#open?.next;
    if (next?.after !== after || next.valueEncoding !== valueEncoding || next.bytesMax !== bytesMax)
      await this.release();
    const open = (this.#open ??= {
      iterator: database.iterator<string, StoredValue>({
        gt: after,
        valueEncoding,
        highWaterMarkBytes: bytesMax,
      }),
      next: request,
    });
    let slice: Slice = [];
    try {
      return (slice = await open.iterator.nextv(entriesMax));
    } finally {
      const last = slice.at(-1)?.[0];
      if (last === undefined) await this.release();
      else open.next = { ...request, after: last };
    }
  }

  async release(): Promise<void> {
    const iterator = this.#open?.iterator;
    this.#open = undefined;
    // Whoever needs this entry reads it again, and gets its error.
    await iterator?.nextv(1).catch(() => undefined);
    await iterator?.close();
  }
}
