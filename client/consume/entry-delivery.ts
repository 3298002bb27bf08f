/** Turns the pages of a log into what its consumer delivers. */
import { chainBytes, fieldAt } from '../../proto/batch-layout.js';
import { BatchReader } from '../../proto/batch-reader.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import type { Entry } from '../../proto/entries.js';
import { Entries } from '../../proto/entries.js';
import { isOldRecord } from '../../proto/machine-entries.js';
import type { FeedPage } from '../read/pages.js';
import type { LogDelivery } from './consume-options.js';
import type { Pending, PendingPage } from './source.js';

/** An ID has 128 bits of the chain value, which covers the offset, time and content of its batch and all before it. */
const idChainDigits = 32;

interface DeliveredBatch {
  readonly offset: number;
  readonly point: ChainPoint;
  readonly idPrefix: string;
}

export class EntryPage implements PendingPage<number, LogDelivery> {
  readonly #page: FeedPage;
  readonly #to: number;
  readonly #batches: BatchReader;
  readonly #entries: Entries;
  #batch: DeliveredBatch | undefined;

  /** It has the entries from `from` on, in the batches before `to`. */
  constructor(page: FeedPage, from: number, to: number) {
    this.#page = page;
    this.#to = to;
    this.#batches = new BatchReader(page.bytes);
    this.#entries = new Entries(page.bytes, page.offset, from, page.logId);
  }

  next(): PendingEntry | undefined {
    for (let batch = this.#batch ?? this.#enter(); batch !== undefined; batch = this.#enter()) {
      const { value: entry } = this.#entries.next();
      if (entry !== undefined)
        return new PendingEntry(entry, batch, !isOldRecord(entry, this.#page.recordsEnd ?? 0));
    }
    return undefined;
  }

  /** Moves to the next data batch. */
  #enter(): DeliveredBatch | undefined {
    const [batch, { bytes, offset }] = [this.#batches, this.#page];
    while (!batch.isAtEnd && batch.kind !== 'data') batch.advance();
    if (batch.isAtEnd || offset + batch.at >= this.#to) return undefined;
    const chainAt = batch.at + fieldAt.chain;
    const chain = bytes.toString('hex', chainAt, chainAt + chainBytes);
    const point = { end: offset + batch.endAt, chain };
    this.#batch = {
      offset: offset + batch.at,
      point,
      idPrefix: chain.slice(0, idChainDigits) + '-',
    };
    this.#entries.enter(batch);
    batch.advance();
    return this.#batch;
  }
}

class PendingEntry implements Pending<number, LogDelivery> {
  readonly isEntry: boolean;
  readonly #entry: Entry;
  readonly #batch: DeliveredBatch;

  constructor(entry: Entry, batch: DeliveredBatch, isEntry: boolean) {
    this.isEntry = isEntry;
    this.#entry = entry;
    this.#batch = batch;
  }

  get offset(): number {
    return this.#entry.offset;
  }

  get end(): number {
    return this.#entry.end;
  }

  get point(): ChainPoint {
    return this.#batch.point;
  }

  get position(): string {
    return this.#entry.position;
  }

  deliveryOf(attempt: number, signal: AbortSignal, transaction: unknown): LogDelivery {
    const id = this.#batch.idPrefix + (this.#entry.offset - this.#batch.offset);
    const delivery = new EntryDelivery(this.#entry, id, attempt, signal);
    return transaction === undefined ? delivery : Object.assign(delivery, { transaction });
  }
}

/** It is a class so that, as in an entry, the position is computed only when it is read. */
class EntryDelivery implements LogDelivery {
  declare readonly offset: number;
  declare readonly end: number;
  declare readonly time: Date;
  declare readonly data: Buffer;
  declare readonly id: string;
  declare readonly attempt: number;
  declare readonly signal: AbortSignal;
  declare readonly transaction: undefined;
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
