/** What was looked at, and what came out, for people. */
export type Row = readonly [what: string, result: string];

export interface ScaleOptions {
  /** Empty. */
  readonly directory: string;
  /** The duration of all turns of one side. */
  readonly seconds: number;
  readonly turnSeconds: number;
  /** That the log is made to have. */
  readonly segments: number;
  /** Nodes of the clusters that are compared. */
  readonly counts: readonly number[];
  /** Readers that wait for nothing. */
  readonly waiters: number;
  /** How often the leader is killed. */
  readonly kills: number;
  /** Appended to measure memory. */
  readonly totalBytes: number;
}

export function mebibytes(bytes: number): string {
  return `${Math.round(bytes / 2 ** 20)} MiB`;
}
