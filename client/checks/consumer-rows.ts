/** The consumers of logs and feeds. The page of the console uses this file too, so it needs nothing of Node.js. */
import type { ConsumerFailure, CursorHolder } from '../../proto/cursor-lease.js';
import type { FeedConsumer, FeedSummary } from '../../proto/feed-summary.js';
import type { NamedCursor } from '../consume/cursor-commands.js';

/** An offset of a log, or a position of a feed. */
export type CursorPlace = number | string;

/** It has either `log` or `feed`. */
export interface ConsumerRow extends NamedCursor, Pick<FeedConsumer, 'next' | 'afterGap'> {
  readonly offset: CursorPlace;
  readonly lagBytes: number;
  readonly oldestWaitMs: number;
  /** The start of the log, if entries that the consumer has not read were removed. */
  readonly firstOffset?: number;
  readonly holder?: CursorHolder;
  readonly failure?: ConsumerFailure<CursorPlace>;
  readonly hasCheckpoint?: boolean;
}

export function feedRows({ prefix, consumers }: FeedSummary): ConsumerRow[] {
  return consumers.map(({ position, ...rest }) => ({ feed: prefix, offset: position, ...rest }));
}

/** The offset that tables show. A failing consumer is at the entry that it fails at, as in its finding. */
export function shownOffset(row: {
  readonly offset: CursorPlace;
  readonly failure?: ConsumerRow['failure'] | undefined;
}): CursorPlace {
  return row.failure?.offset ?? row.offset;
}

export interface Consumers {
  readonly rows: readonly ConsumerRow[];
  /** The logs that did not answer. Null is the default log. */
  readonly unchecked: readonly (string | null)[];
  /** Why the consumers of feeds are missing. */
  readonly feedsFailure?: string | undefined;
}

/** Sorts the rows, with the longest wait first. */
export function joinedConsumers(...parts: readonly Consumers[]): Consumers {
  const rows = parts.flatMap((part) => part.rows);
  const { feedsFailure } = parts.find((part) => part.feedsFailure !== undefined) ?? {};
  return {
    rows: rows.sort((one, other) => other.oldestWaitMs - one.oldestWaitMs),
    unchecked: parts.flatMap((part) => part.unchecked),
    ...(feedsFailure !== undefined && { feedsFailure }),
  };
}
