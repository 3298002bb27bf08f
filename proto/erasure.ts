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

/** Asks for the objects of an archive that the node's survey has named. The reply is an `ArchiveListing`. */
export interface ListingRequest {
  readonly archive: string;
}

/** The objects of one lineage of one log. */
export interface ArchivedPrefix {
  /** Ends with a slash. */
  readonly url: string;
  /** The lowest offset of its segments and tails. */
  readonly firstOffset: number;
}

export interface ArchiveListing {
  /** Without those of other clusters. */
  readonly prefixes: readonly ArchivedPrefix[];
  /** Whether the store keeps deleted objects as noncurrent versions. Absent if it does not tell. */
  readonly isVersioned?: boolean | undefined;
  /** Why the archive could not be listed. */
  readonly problem?: string;
}

/** The beginning of a log that has deleted data, and that only a trim removes. */
export interface UntrimmedPart {
  /** Where the part ends. */
  readonly before: number;
  /** Set if the part is archived. */
  readonly archive?: string | undefined;
  /** Whether the log records that the part has entries of an application. If not, its evicted part may still have some. */
  readonly isMixed: boolean;
  /** Whether tiered streams may refer to the part. */
  readonly isTiered: boolean;
  /** Where the last entries of named producers end in the part. */
  readonly producerEnds: readonly number[];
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
  readonly untrimmed?: UntrimmedPart | undefined;
  /** The log has no deleted data from this offset on. */
  readonly erasedFrom?: number;
  /** The prefix in the archive that has the log's objects. */
  readonly prefix?: string | undefined;
}

/** What a node finds in its data directory. */
export interface Survey {
  readonly services: readonly ErasureService[];
  readonly logs: readonly LogSurvey[];
  /** The directories of stores that have files, whether or not they are open. */
  readonly stores: readonly string[];
  readonly obstacles: readonly Obstacle[];
  /** The cluster's archive, and the locations that it has left while this node ran. */
  readonly archives: readonly string[];
  /** The prefixes in archives that the node's replicas read or write. */
  readonly prefixes: readonly string[];
}

/**
 * - `purge` removes the remnants of deleted data from the replicated state. One replica does it for all.
 * - `settle` waits for snapshots and packs that were begun from an earlier state.
 * - `snapshot` asks the leader now whether a snapshot is wanted, which a replica otherwise does within seconds.
 * - `repack` copies the tiered data before an offset to the end of the log. One replica does it for all.
 * - `rewrite` replaces the files of the replica's store.
 */
export type MachineStep =
  | { readonly step: 'purge' | 'settle' | 'snapshot' | 'rewrite' }
  | { readonly step: 'repack'; readonly before: number };

export type MachineRequest = MachineStep & { readonly log: string };

/** What a purge cannot remove. Each text has its remedy. */
export interface Dependents {
  /** What keeps a deleted stream in the state. */
  readonly holds?: readonly string[];
  /** The forks that still read data which their source has dropped. */
  readonly liveCopies?: readonly string[];
}

/** A node without a replica of the machine in that log replies with null. */
export interface MachineReply extends Dependents {
  /** After `rewrite`, unless the store is in memory. */
  readonly directory?: string | undefined;
}
