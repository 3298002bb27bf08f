/** One attempt to deliver an entry. It is a class so that, as in an entry, the position is computed only when it is read. */
import type { Entry } from '../../proto/entries.js';
import type { LogDelivery } from './consume-options.js';

export class EntryDelivery implements LogDelivery {
  declare readonly offset: number;
  declare readonly end: number;
  declare readonly time: Date;
  declare readonly data: Buffer;
  declare readonly id: string;
  declare readonly attempt: number;
  declare readonly signal: AbortSignal;
  readonly #entry: Entry;

  constructor(entry: Entry, id: string, attempt: number, signal: AbortSignal) {
    this.offset = entry.offset;
    this.end = entry.end;
    this.time = entry.time;
    this.data = entry.data;
    this.id = id;
    this.attempt = attempt;
    this.signal = signal;
    this.#entry = entry;
  }

  get position(): string {
    return this.#entry.position;
  }

  toJSON(): object {
    const { offset, end, position, time, data, id, attempt, signal } = this;
    return { offset, end, position, time, data, id, attempt, signal };
  }
}
