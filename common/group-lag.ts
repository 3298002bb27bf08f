/** The backlog of a consumer group. The console's page imports this, so it uses no Node.js API. */

export interface GroupLag {
  /** Streams with unacknowledged appends that are waiting for a worker or for a retry. */
  readonly pending: number;
  /** Streams that a worker is handling. */
  readonly leased: number;
  /** Streams that have stopped at an append which reached the attempt limit. */
  readonly parked: number;
  /** Pending or leased streams whose next append has failed before. */
  readonly retrying: number;
  /** Appends that were skipped at the attempt limit, and not yet retried or discarded. */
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
