/** The consumers of several logs. The page of the console uses these types too, so they need nothing of Node.js. */
import type { ConsumerFailure, CursorHolder } from '../../proto/cursor-lease.js';

export interface ConsumerRow {
  /** Null for the default log. */
  readonly log: string | null;
  readonly name: string;
  readonly offset: number;
  readonly lagBytes: number;
  readonly oldestWaitMs: number;
  /** The start of the log, if entries that the consumer has not read were removed. */
  readonly firstOffset?: number;
  readonly holder?: CursorHolder;
  readonly failure?: ConsumerFailure;
}

/** The offset that tables show. A failing consumer is at the entry that it fails at, as in its finding. */
export function shownOffset<Offset>(row: {
  readonly offset: Offset;
  readonly failure?: ConsumerFailure | undefined;
}): Offset | number {
  return row.failure?.offset ?? row.offset;
}

export interface Consumers {
  readonly rows: readonly ConsumerRow[];
  /** The logs that did not answer. */
  readonly unchecked: readonly ConsumerRow['log'][];
}
