/** The consumers of several logs. The page of the console uses these types too, so this file imports nothing. */
export interface ConsumerRow {
  /** Null for the default log. */
  readonly log: string | null;
  readonly name: string;
  readonly offset: number;
  readonly lagBytes: number;
  readonly oldestWaitMs: number;
}

export interface Consumers {
  readonly rows: readonly ConsumerRow[];
  /** The logs that did not answer. */
  readonly unchecked: readonly ConsumerRow['log'][];
}
