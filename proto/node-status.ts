/** The status that a node reports for its replica of a log. loglog.proto explains the fields. */
import type { Chain } from './batch.js';
import type { LeaderHint } from './errors.js';
import type { InLineage } from './lineage.js';
import type { SpaceStatus } from './space.js';
import type { VersionRange } from './versions.js';

/** The leader and term that a node knows. It is also the argument of the event `leader`. */
export interface LeaderChange {
  /** The current leader. Absent if none is known. */
  readonly leader?: LeaderHint;
  /** The Raft term, which increases with each election. */
  readonly term: number;
}

export type Role = 'follower' | 'candidate' | 'leader';

export interface StagedCounters {
  readonly stagedBatches: number;
  readonly matchedBatches: number;
  readonly matchedBytes: number;
  readonly inlinedBatches: number;
  readonly inlinedBytes: number;
  readonly missing: number;
  readonly mismatched: number;
  readonly expired: number;
  readonly heldBatches: number;
  readonly heldBytes: number;
}

/** Corrupt data that was repaired from other nodes since this node was started. */
export interface RepairCounters {
  readonly ranges: number;
  readonly bytes: number;
}

export interface NodeAddress {
  readonly id: string;
  /** True for a voter, false for a learner. */
  readonly votes: boolean;
  /** Absent until this node has been in contact with that one. */
  readonly address?: string;
  /** In a status: the zone that the node last reported, also if it is down. */
  readonly zone?: string;
}

/** Why a node that answers cannot serve promptly. Later releases may add kinds. */
export interface Impairment {
  readonly kind: 'isolated' | 'disk' | 'behind' | (string & {});
  readonly reason: string;
}

export interface NonVoter {
  readonly id: string;
  readonly reason: string;
}

export interface GrowthStatus {
  /** Whether `open` on this node is still adding voters, or copying named logs to them. */
  readonly automatic: boolean;
  /** From the leader: the members and configured peers that do not vote. */
  readonly nonVoters: readonly NonVoter[];
}

/** The state of one node's replica of a log, as returned by `node.status` and `client.status`. */
export interface NodeStatus extends InLineage {
  /** The range of client protocol versions that the node supports. */
  readonly versions: VersionRange;
  /** The LogLog release that the node runs. */
  readonly version: string;
  /** The peer protocol version that the log records. The first start of a later release raises it. */
  readonly clusterVersion: number;
  /** The ID of the cluster, or of the named log that this status describes. */
  readonly clusterId: string;
  /** The ID of the node that has answered. */
  readonly nodeId: string;
  /** The operating system's ID of the node's process. */
  readonly processId: number;
  /** The node's Raft role in this log. */
  readonly role: Role;
  /** The node's current Raft term. */
  readonly term: number;
  /** The leader that this node knows. */
  readonly leader: LeaderChange;
  /** The offset at which the log begins. */
  readonly firstOffset: number;
  /** The end of what this node has synced. */
  readonly durableOffset: number;
  /** The end of what this node knows to be synced on a quorum. */
  readonly commitOffset: number;
  /** The end of this node's log, including what is not yet synced or committed. */
  readonly endOffset: number;
  /** The value of the hash chain at `commitOffset`. */
  readonly chain: Chain;
  /** The end offset of the last committed batch that contains entries. */
  readonly dataEnd: number;
  /** The resident memory of the node's process, in bytes. */
  readonly residentBytes: number;
  /** User and system CPU time of the process since it started, in microseconds. */
  readonly cpuMicros: number;
  /** Bytes of messages sent to other nodes since the node started. */
  readonly peerBytesSent: number;
  /** Every member of the cluster, sorted by ID. */
  readonly nodes: readonly NodeAddress[];
  /** Counters of the uploads that clients have sent to this node. */
  readonly staged: StagedCounters;
  /** The node's voting identity. It is 1 at first, and a random number after the node has lost acknowledged data. */
  readonly incarnation: number;
  /** False until the other nodes have admitted this incarnation. */
  readonly admitted: boolean;
  /** Counters of the corruption that this node has found and repaired. */
  readonly repairs: RepairCounters;
  /** Set while the node cannot write because its disk is full, and contains the reason. */
  readonly stalled?: string;
  /** Set while the node is isolated, behind, or waiting for its disk. */
  readonly impairment?: Impairment;
  /** The number of the node's replicas of named logs that are impaired, if any. Only the default log reports it. */
  readonly impairedReplicas?: number;
  /**
   * Why the node is not ready: an impairment that has lasted, or one of the kinds `replaying` and `unreachable`. For the
   * default log, it covers the whole node.
   */
  readonly fault?: Impairment;
  /**
   * Set if no other node can reach this node's client address, and contains the reason. Only the default log reports
   * it.
   */
  readonly addressProblem?: string;
  /** Set without a leader, if the node does not campaign because it lacks entries that a peer has committed. */
  readonly electionProblem?: string;
  /**
   * True if the node stepped down as leader in the last 10 minutes because its peer links were slow. Only the default
   * log reports it.
   */
  readonly slowLinks?: boolean;
  /** Writes have recently stalled more than once. For the default log, it covers the whole node. */
  readonly slowDisk?: boolean;
  /** The padding of the request, with which other nodes test the network. */
  readonly padding?: string;
  /** The voters that the node has had no working link to for 5 seconds. Absent if there are none. */
  readonly peerLinks?: { readonly silent: readonly string[] };
  /**
   * The progress of growing the cluster to the nodes in `peers`, if there is any to report. Only the default log
   * reports it.
   */
  readonly growth?: GrowthStatus;
  /** Set if the node was removed from the cluster. Its list of nodes is outdated then. */
  readonly removed?: boolean;
  /** The state of archiving. Absent if the log has no archive and none is configured. */
  readonly archive?: ArchiveStatus;
  /** The node's resource usage. */
  readonly resources?: NodeResources;
  /**
   * The number of replicas of named logs that have not rejoined since the node started, if any. Only the default log
   * reports it.
   */
  readonly joiningReplicas?: number;
  /**
   * Set if the voters have different retention options, or the shards different archive ages. Only the leader of the
   * default log reports it.
   */
  readonly retentionProblem?: string;
  /** The live and reclaimable size of the log. Only the leader of a log with state machines or streams reports it. */
  readonly space?: SpaceStatus;
  /** The failure domain of the node, if it has one. */
  readonly zone?: string;
}

/**
 * Resource usage of the whole node. Counters cover all its logs since the start; the other fields are sampled
 * every 5 seconds.
 */
export interface NodeResources {
  /** Group commits as a leader, and the sum of their latencies. */
  readonly commits: number;
  readonly commitMicros: number;
  /** Synced writes, and the sum of their latencies. */
  readonly syncs: number;
  readonly syncMicros: number;
  readonly diskFreeBytes?: number;
  readonly diskTotalBytes?: number;
  /** The earliest expiry in the chain of the node's certificate, in milliseconds since 1970. Absent without TLS. */
  readonly certificateExpiryMs?: number;
  /** True if that is the expiry of a CA. */
  readonly expiresWithCa?: boolean;
  /** True if the data directory is on the overlay file system of a container, instead of a volume. */
  readonly lacksVolume?: boolean;
  /** The share of the last few seconds in which the node was ready to run but got no CPU, from 0 to 100. Only on Linux. */
  readonly cpuWaitPercent?: number;
  /** The memory limit of the node's container or service. Absent if it has none. */
  readonly memoryLimitBytes?: number;
}

/** The state of the archive. Only the leader sets the optional fields. */
export interface ArchiveStatus {
  readonly url: string;
  /** The first offset on this node's disk. Earlier entries are read from the archive. */
  readonly localOffset: number;
  /** The log is archived at least up to this offset. */
  readonly archivedOffset?: number;
  /** Committed bytes that are not archived. */
  readonly lagBytes?: number;
  /** The age of the oldest batch that is not archived; 0 if there is none. */
  readonly lagMs?: number;
  /** Where `archiveRetainAgeMs` would trim the log if there were no cursors; 0 if nothing has expired. */
  readonly expiredOffset?: number;
  /** Why archiving fails at the moment. */
  readonly problem?: string;
}
