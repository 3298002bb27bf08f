/**
 * A contender is a cluster of three nodes on this machine, started empty for every workload, and
 * a client that is fast enough not to be what is measured.
 */
import type { LatencyMs } from '../cli/commands/bench/measurement.js';
import type { Workload } from './workloads.js';

/** The result of one workload, in the same terms for every contender. */
export interface Measured {
  /** Acknowledged, or read, within the measured time. */
  readonly entries: number;
  readonly seconds: number;
  /**
   * Milliseconds from the call of an append to its acknowledgement; for the tail workload, to the
   * arrival of the entry at the reader. Null where single entries are not timed.
   */
  readonly latencyMs: LatencyMs | null;
}

export const contenderNames = [
  'loglog',
  'control',
  'etcd',
  'jetstream',
  'jetstreamSynced',
  'redis',
  'ursula',
  'external',
] as const;
export type ContenderName = (typeof contenderNames)[number];

export interface Contender {
  /** As in the table and in `--json`. */
  readonly name: ContenderName;
  /** What its acknowledgement promises, and what drives it: for the notes below the table. */
  readonly notes: string;
  /** The installed version; undefined if it is not installed. */
  version(): Promise<string | undefined>;
  /** Starts it with its data below `directory`, which is empty. Ports are free ones on loopback. */
  start(directory: string): Promise<Cluster>;
}

/** A workload that can be run again and again. */
export interface Load {
  turn(seconds: number): Promise<Measured>;
  /** Verifies what the turns have written, and closes their connections. */
  finish?(): Promise<void>;
}

export interface Cluster {
  prepare(workload: Workload): Promise<Load>;
  /** Ends every process that `start` has begun. */
  stop(): Promise<void>;
}
