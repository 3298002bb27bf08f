/** The public types of a feed. */
import type {
  ConsumerAttempt,
  ConsumerOptions,
  LogWorker,
} from '../../client/consume/consume-options.js';
import type { ReadOptions } from '../../client/read/read-options.js';
import type { StreamPosition } from './call-arguments.js';

/** Options of `feed.read`. Without any, it reads from the start of the feed to its current end. */
export interface FeedReadOptions {
  /** Starts after this position, or at `'start'` or `'end'`. The default is `'start'`. */
  readonly from?: string | undefined;
  /**
   * Starts at the first append that was made at or after this time. It accepts a Date, Unix time in milliseconds, or text such
   * as `'10m'` or `'2026-01-31'`.
   */
  readonly since?: ReadOptions['since'];
  /** Starts this many appends before `to`, or before the end. They are still returned in commit order. */
  readonly last?: number | undefined;
  /** Stops after the append with this position. */
  readonly to?: string | undefined;
  /** Stops after this many appends; unlimited by default. */
  readonly limit?: number | undefined;
  /** Waits for new appends indefinitely. By default, reading stops at the current end. */
  readonly follow?: boolean | undefined;
  /** Aborting it ends the loop: normally with `follow`, and otherwise with CANCELLED, or DEADLINE for a timeout. */
  readonly signal?: AbortSignal | undefined;
}

/** One append to a stream of a feed. `nextOffset` is the offset after it in that stream. */
export interface FeedEntry<Message = unknown> extends StreamPosition {
  /** The path of the stream, percent-encoded. */
  readonly path: string;
  /** An opaque string that sorts in the order of the feed. Pass it as `from` to resume after this append. */
  readonly position: string;
  /** When the leader ordered the append. It is later for one that a release before 0.14.0 has stored before the feed existed. */
  readonly time: Date;
  /** The bytes of the append. In a JSON stream, they are a JSON array. */
  readonly data: Buffer;
  /** The messages of a JSON stream. Empty for other streams. */
  readonly messages: Message[];
}

/** An append, as the handler of `feed.consume` receives it. */
export interface FeedDelivery<Message = unknown, Transaction = undefined>
  extends FeedEntry<Message>, ConsumerAttempt<Transaction> {}

/** Options of `feed.consume`. */
export interface FeedConsumeOptions<
  Message = unknown,
  Transaction = undefined,
> extends ConsumerOptions<FeedDelivery<Message, Transaction>, Transaction> {
  /** Where a new cursor begins: after a position, at the `'start'` (the default) or at the `'end'`. An existing one ignores it. */
  readonly from?: string | undefined;
}

/** The appends of all streams under a prefix, in commit order. */
export interface Feed<Message = unknown> {
  /**
   * Reads everything that was acknowledged before the loop starts, except streams that have been deleted or have expired. It
   * fails with OFFSET_TRIMMED at an append that was trimmed since the first of the reads that `from` continues.
   */
  read(options?: FeedReadOptions): AsyncGenerator<FeedEntry<Message>, void>;
  /**
   * Calls the handler for each append in order, in one replica at a time, and saves the position under the name. It has the
   * options and guarantees of `client.consume`. A trim under the feed takes effect once its consumers have passed it.
   */
  consume(name: string, handler: (delivery: FeedDelivery<Message>) => unknown): Promise<LogWorker>;
  /** Like the first form, with options. With `checkpoint`, the handler receives its transaction. */
  consume<Transaction = undefined>(
    name: string,
    options: FeedConsumeOptions<Message, Transaction>,
    handler: (delivery: FeedDelivery<Message, Transaction>) => unknown,
  ): Promise<LogWorker>;
  /** Removes the feed, its index and its cursors permanently, which invalidates its positions. The streams remain. */
  remove(): Promise<void>;
}
