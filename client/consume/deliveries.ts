/**
 * Passes the entries of one tenure to the handler, one at a time, and repeats each until the handler succeeds. An attempt
 * whose signal was aborted never counts, because a handler may give up by returning.
 */
import { reasonOf, sleep, timeoutMsMax } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { describeFailure } from '../../common/failure-text.js';
import { chainBytes, fieldAt } from '../../proto/batch-layout.js';
import { BatchReader } from '../../proto/batch-reader.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import { reportLengthMax } from '../../proto/cursor-lease.js';
import type { Entry } from '../../proto/entries.js';
import { Entries } from '../../proto/entries.js';
import { isOldRecord } from '../../proto/machine-entries.js';
import { maskSecrets } from '../../proto/mask-secrets.js';
import { routeTo } from '../calls.js';
import type { FeedPage } from '../read/pages.js';
import { BatchFeed } from '../read/pages.js';
import type { ReadContext } from '../read/read-start.js';
import { pageBytesDefault, windowFor } from '../read/read-window.js';
import type { Handler, LogDelivery } from './consume-options.js';
import { EntryDelivery } from './entry-delivery.js';
import type { Tenure } from './tenure.js';

/** Handlers that never wait let the event loop run this often, for renewals and signals. */
const turnMsMax = 50;

/** While entries take under a millisecond together, the clock is read only once for so many. */
const entriesPerClockRead = 16;

const doublingsMax = 6;

/** An ID has 128 bits of the chain value, which covers the offset, time and content of its batch and all before it. */
const idChainDigits = 32;

/**
 * Adds an entry to the group that the next call of the handler processes, or returns false if that call must come first.
 * An empty group accepts any entry. The handler receives the last entry, and its success completes the whole group.
 */
export type JoinGroup = (entry: Entry) => boolean;

interface DeliveredBatch {
  readonly batchOffset: number;
  readonly point: ChainPoint;
  readonly idPrefix: string;
}

export interface DeliveryParts {
  readonly handler: Handler;
  readonly joinGroup: JoinGroup | undefined;
  readonly backoffMs: number;
  /** Entries from this offset on are not delivered. */
  readonly to: number;
  readonly node: string | undefined;
  readonly onFailure: (error: unknown, delivery?: LogDelivery) => void;
}

export class Deliveries {
  readonly #context: ReadContext;
  readonly #tenure: Tenure;
  readonly #parts: DeliveryParts;
  readonly #clock: Clock;
  /** Faster to read than `signal.aborted`. */
  #isStopped: boolean;
  #entriesUntilClockRead = 0;
  #clockReadMs = 0;
  #turnEndMs = 0;

  /** Once the signal of `context` is aborted, no further attempt begins. */
  constructor(context: ReadContext, tenure: Tenure, parts: DeliveryParts) {
    this.#context = context;
    this.#tenure = tenure;
    this.#parts = parts;
    this.#clock = context.cluster.environment.clock;
    this.#isStopped = context.signal.aborted;
    context.signal.addEventListener('abort', () => (this.#isStopped = true), { once: true });
  }

  /** Resolves at the offset `to`. Rejects with an error of the read, or with the reason of the signal. */
  async run(): Promise<void> {
    const { cluster, bounds, signal } = this.#context;
    const { done: from, lineage } = this.#tenure;
    const { to, node, joinGroup } = this.#parts;
    const window = windowFor(to - from, pageBytesDefault);
    const options = { from, lineage, window, route: routeTo(node), verify: false };
    const feed = new BatchFeed(
      cluster,
      bounds,
      { ...options, mayBeginLater: false, skipsReclaimed: true, failsIfFull: false },
      signal,
    );
    try {
      for (let next = from; next < to;) {
        const page = await feed.next();
        this.#tenure.failure = undefined;
        await (joinGroup ? this.#deliverGroups(page, joinGroup) : this.#deliverPage(page));
        ({ next } = page);
      }
    } finally {
      feed.close();
    }
  }

  /** Records and reports a failure at an offset, and waits until the next attempt is due. */
  async backOff(offset: number, error: unknown, delivery?: LogDelivery): Promise<void> {
    const attempts = (this.#tenure.failure?.attempts ?? 0) + 1;
    const text = maskSecrets(describeFailure(error, reportLengthMax)).toWellFormed();
    if (!this.#isStopped) this.#tenure.failure = { offset, attempts, error: text };
    this.#parts.onFailure(error, delivery);
    const delayMs = this.#parts.backoffMs * 2 ** Math.min(attempts - 1, doublingsMax);
    await sleep(this.#clock, Math.min(delayMs, timeoutMsMax), this.#context.signal);
  }

  /** Moves `entries` to each data batch of the page in turn, up to the offset `to`. */
  *#batchesOf({ bytes, offset }: FeedPage, entries: Entries): Generator<DeliveredBatch> {
    for (const batch = new BatchReader(bytes); !batch.isAtEnd; batch.advance()) {
      if (batch.kind !== 'data') continue;
      const batchOffset = offset + batch.at;
      if (batchOffset >= this.#parts.to) return;
      const chainAt = batch.at + fieldAt.chain;
      const chain = bytes.toString('hex', chainAt, chainAt + chainBytes);
      const point = { end: offset + batch.endAt, chain };
      entries.enter(batch);
      yield { batchOffset, point, idPrefix: chain.slice(0, idChainDigits) + '-' };
    }
  }

  /** A group ends with its page at the latest, so no entry waits for a later one to arrive. */
  async #deliverGroups(page: FeedPage, joinGroup: JoinGroup): Promise<void> {
    const entries = new Entries(page.bytes, page.offset, this.#tenure.done, page.logId);
    let last: { readonly entry: Entry; readonly batch: DeliveredBatch } | undefined;
    for (const batch of this.#batchesOf(page, entries)) {
      for (let { value: entry } = entries.next(); entry; { value: entry } = entries.next()) {
        if (!isOldRecord(entry, page.recordsEnd))
          while (!joinGroup(entry) && last) await this.#completeGroup(last.entry, last.batch);
        last = { entry, batch };
      }
    }
    if (last !== undefined) await this.#completeGroup(last.entry, last.batch);
  }

  async #completeGroup(last: Entry, batch: DeliveredBatch): Promise<void> {
    const { batchOffset, point, idPrefix } = batch;
    if (this.#mustPause()) await this.#pause();
    const delivery = this.#deliveryOf(last, idPrefix + (last.offset - batchOffset), 1);
    this.#tenure.begun = point.end;
    try {
      await this.#parts.handler(delivery);
      delivery.signal.throwIfAborted();
    } catch (error) {
      await this.#retry(last, delivery, error);
    }
    this.#tenure.done = last.end;
    this.#tenure.point = point;
  }

  /** The first attempt is made here, because another async function would add a promise to every entry. */
  async #deliverPage(page: FeedPage): Promise<void> {
    const { bytes, offset, recordsEnd = 0 } = page;
    const tenure = this.#tenure;
    const { handler } = this.#parts;
    const entries = new Entries(bytes, offset, tenure.done, page.logId);
    for (const { batchOffset, point, idPrefix } of this.#batchesOf(page, entries)) {
      for (let { value: entry } = entries.next(); entry; { value: entry } = entries.next()) {
        if (this.#mustPause()) await this.#pause();
        if (!isOldRecord(entry, recordsEnd)) {
          const delivery = this.#deliveryOf(entry, idPrefix + (entry.offset - batchOffset), 1);
          const { aborts } = tenure;
          tenure.begun = point.end;
          try {
            await handler(delivery);
            if (tenure.aborts !== aborts) throw reasonOf(delivery.signal);
          } catch (error) {
            await this.#retry(entry, delivery, error);
          }
        }
        tenure.done = entry.end;
        tenure.point = point;
      }
    }
  }

  #deliveryOf(entry: Entry, id: string, attempt: number): LogDelivery {
    return new EntryDelivery(entry, id, attempt, this.#tenure.signal);
  }

  /** Resolves when an attempt has succeeded. */
  async #retry(entry: Entry, first: LogDelivery, firstError: unknown): Promise<void> {
    const { handler } = this.#parts;
    for (let [delivery, error] = [first, firstError]; ;) {
      // A handler that gives up at its signal has not failed.
      if (!delivery.signal.aborted) await this.backOff(entry.offset, error, delivery);
      await this.#pause();
      delivery = this.#deliveryOf(entry, first.id, delivery.attempt + 1);
      try {
        await handler(delivery);
        delivery.signal.throwIfAborted();
        this.#tenure.failure = undefined;
        return;
      } catch (thrown) {
        error = thrown;
      }
    }
  }

  #mustPause(): boolean {
    if (this.#isStopped || this.#tenure.isExpired) return true;
    this.#entriesUntilClockRead -= 1;
    if (this.#entriesUntilClockRead > 0) return false;
    const nowMs = this.#clock.monotonicMs();
    this.#entriesUntilClockRead = nowMs - this.#clockReadMs < 1 ? entriesPerClockRead : 1;
    this.#clockReadMs = nowMs;
    return nowMs >= this.#turnEndMs;
  }

  /** Lets the event loop run, and resolves when an attempt may begin. */
  async #pause(): Promise<void> {
    const { signal } = this.#context;
    await new Promise<void>((resolve) => this.#clock.soon(resolve));
    this.#tenure.checkLease(this.#clock.monotonicMs());
    await this.#tenure.renewed(signal);
    if (signal.aborted) throw reasonOf(signal);
    this.#turnEndMs = this.#clock.monotonicMs() + turnMsMax;
  }
}
