/** What a node tells all others about its named logs, over the links of the default log. */
import type { LogIdentity } from '../log/catalogue.js';
import type { NodeId } from '../raft/types.js';

export interface HostReport {
  /** The application services that run on the node. */
  readonly services: readonly string[];
  readonly replicas: readonly ReplicaReport[];
  readonly zone?: string;
  /** The node has recently given up a leadership because its links were slow. */
  readonly slowLinks?: boolean;
  /** The last known zones of the members that the node cannot reach. */
  readonly absent: readonly { readonly node: NodeId; readonly zone: string }[];
  /** Absent if the node does not probe client addresses. */
  readonly probes?: {
    readonly results: readonly AddressResult[];
    /** Whether the node cannot serve without the client address of the leader. */
    readonly required: boolean;
    /** Set while the node lacks CPU time, which fails its own probes and those of its peers. */
    readonly cpuShortage?: string;
  };
}

export interface AddressResult {
  readonly node: NodeId;
  /** Absent if the sender reaches the client address of the node. */
  readonly problem?: string;
}

/** The problem of a replica that is not admitted. It cannot tell whether it is new, or has lost its files. */
export const lostState =
  'replica has lost its state; unless the log has a quorum without it, recover an intact replica, restore the log ' +
  'or salvage its stores, and adopt that copy';

export interface ReplicaReport {
  readonly key: string;
  readonly name: string;
  readonly running: boolean;
  readonly firstOffset: number;
  readonly commitOffset: number;
  /** An operator has chosen the leader of this term; 0 if there is none. */
  readonly pinnedTerm: number;
  readonly problem?: string;
  readonly leading?: LeaderReport;
}

export interface LeaderReport extends LogIdentity {
  readonly term: number;
  /** The current members, including learners. */
  readonly nodes: readonly NodeId[];
  /** The voters that could take over without delay. */
  readonly successors: readonly NodeId[];
  /** The revision of the catalogue record whose target is the committed membership; 0 if there is none. */
  readonly confirmedRevision: number;
  /** The record in the replica's label, as JSON. Sent only while the catalogue may lack it. */
  readonly record?: string;
  /** State machines are leaving the log, which still has their cursors. */
  readonly isSeparating?: boolean;
  /** The archive can restore the log. */
  readonly isArchived?: boolean;
}
