/**
 * The calls of `loglog reclaim --erase` (cli/commands/erase/erasure.ts). They are relayed to each node as JSON, and require the
 * permission `admin` for all logs, and `read`. Every call can be repeated.
 */

/** Every node has `logs`. The others accompany a built-in machine. None is announced. */
export const erasureServices = {
  logs: 'erase-logs',
  streams: 'erase-streams',
  jobs: 'erase-jobs',
} as const;

export type ErasureService = (typeof erasureServices)[keyof typeof erasureServices];

export function isErasureService(name: string): name is ErasureService {
  return Object.values<string>(erasureServices).includes(name);
}

/** Something that still has deleted data. */
export interface Obstacle {
  /** With the remedy. The text changes with any progress. */
  readonly reason: string;
  /** How long the same text may persist before the erasure fails. Absent if only the command's timeout limits that. */
  readonly waitMs?: number;
}

export interface SurveyRequest {
  /** The offsets before which logs of machines are to be removed, by name. Their leaders begin that work. */
  readonly offsets: readonly (readonly [log: string, offset: number])[];
}

/** The part of an archived log that has deleted data. */
export interface ArchivedPart {
  readonly url: string;
  /** Where the part ends. */
  readonly before: number;
  /** Whether tiered streams may refer to it, which prevents a trim. */
  readonly tiered: boolean;
}

/** One replica of a log that has records of machines, or once had. */
export interface LogSurvey {
  /** Absent for the default log. */
  readonly name?: string | undefined;
  readonly isLeader: boolean;
  /** Set for a log of entries that machines have left. */
  readonly hasMoved?: boolean;
  /** The services of the built-in machines that the log has. */
  readonly services: readonly ErasureService[];
  /** What keeps the log from being trimmed. */
  readonly holds: readonly Obstacle[];
  /** Set while this replica has files that a trim is to delete. */
  readonly remainder?: Obstacle | undefined;
  readonly archive?: ArchivedPart | undefined;
}

/** What a node finds in its data directory. */
export interface Survey {
  readonly services: readonly ErasureService[];
  readonly logs: readonly LogSurvey[];
  /** The directories of stores that have files, whether or not they are open. */
  readonly stores: readonly string[];
  readonly obstacles: readonly Obstacle[];
}

/**
 * - `purge` removes the remnants of deleted data from the replicated state. One replica does it for all.
 * - `settle` waits for snapshots and packs that were begun from an earlier state.
 * - `snapshot` asks the leader now whether a snapshot is wanted, which a replica otherwise does within seconds.
 * - `rewrite` replaces the files of the replica's store.
 */
export type MachineStep = 'purge' | 'settle' | 'snapshot' | 'rewrite';

export interface MachineRequest {
  readonly log: string;
  readonly step: MachineStep;
}

/** A node without a replica of the machine in that log replies with null. */
export interface MachineReply {
  /** After `purge`: the live data that depends on deleted data, with the remedy. */
  readonly holds?: readonly string[];
  /** After `rewrite`, unless the store is in memory. */
  readonly directory?: string | undefined;
}
