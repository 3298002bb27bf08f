/** What operators see of feeds and their consumers. The page of the console uses these types too. */
import type { ConsumerFailure, CursorHolder } from './cursor-lease.js';

export interface FeedConsumer {
  readonly name: string;
  readonly position: string;
  /** The approximate size of the index after the position; 0 if nothing is waiting. */
  readonly lagBytes: number;
  readonly oldestWaitMs: number;
  readonly holder?: CursorHolder;
  /** Unless it is general, its offset is the position of the entry, after which a skip continues. */
  readonly failure?: ConsumerFailure<string>;
  /** The first append that it has not processed. */
  readonly next?: { readonly path: string; readonly position: string; readonly timeMs: number };
  /** Set in place of `next` if appends were trimmed before it read them. It is the position that continues after them. */
  readonly afterGap?: string;
  readonly hasCheckpoint: boolean;
  /** The cursor was set, and its holder has not moved the checkpoint yet. */
  readonly isMoving: boolean;
}

export interface FeedSummary {
  readonly prefix: string;
  readonly timeMs: number;
  /** Approximate. */
  readonly indexBytes: number;
  /** Whether the appends from before the feed are still to be indexed. */
  readonly isIndexing: boolean;
  readonly consumers: readonly FeedConsumer[];
}
