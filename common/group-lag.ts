// The console's page imports this module, so it uses no Node.js API.

/** The backlog of a consumer group. */

export interface GroupLag {
  /** The number of streams with unacknowledged appends that are waiting for a worker or for a retry. */
  readonly pending: number;
  /** The number of streams that workers are handling. */
  readonly leased: number;
  /** The number of streams that have stopped at an append which reached the attempt limit. */
  readonly parked: number;
  /** The number of pending or leased streams whose next append has failed before. */
  readonly retrying: number;
  /** The number of appends that were skipped at the attempt limit, and not yet retried or discarded. */
  readonly deadLetters: number;
  /** Unacknowledged data, including that of parked streams. */
  readonly pendingBytes: number;
  /** An upper bound for the age of the oldest unacknowledged append, excluding parked streams. */
  readonly oldestWaitMs: number;
  /** Data that was trimmed, deleted or expired before the group acknowledged it. */
  readonly missedBytes: number;
  /** True until all streams that existed before the group are counted. */
  readonly scanning: boolean;
}
