/** The settings of one log on one node. They include nothing about listeners or security. */
import type { Logger } from '../../common/logger.js';
import type { IntegerName } from '../../common/settings/table.js';
import { machineLogName } from '../../proto/machine-log.js';
import type { NodeId } from '../raft/types.js';

/** The integer options of the node. Infinity means no limit. */
type Integers = Readonly<Record<Exclude<IntegerName, 'segmentBytesMax' | 'volumeBytes'>, number>>;

export interface LogSettings extends Integers {
  /** Absent for the default log. */
  readonly name?: string;
  readonly id: NodeId;
  readonly clusterName: string;
  /** The failure domain of the node, in lower case. */
  readonly zone?: string;
  readonly directory: string;
  /** Peer addresses. They take precedence over those in the log. */
  readonly peers: ReadonlyMap<NodeId, string>;
  /** Where a peer may be if `peers` is wrong about it, or if neither `peers` nor the log has its address. */
  readonly otherAddresses?: ReadonlyMap<NodeId, string>;
  /** The nodes that bootstrap the log, sorted; empty for a node that joins it. */
  readonly members: readonly NodeId[];
  readonly logger: Logger;
  /** Undefined unless the user gave it: an existing directory has its own. */
  readonly segmentBytesMax: number | undefined;
  readonly keepHistory: boolean;
  /** A canonical URL, or `archiveOff`. */
  readonly archive: string | undefined;
  /** Set for the node of a command, whose directory may be a copy. Its entries would give the archive another history. */
  readonly onlyReadsArchive?: boolean | undefined;
}

/** Whether the retention options of the nodes apply to the log. The catalogue has the limits of any other. */
export function hasNodeLimits({ name }: Pick<LogSettings, 'name'>): boolean {
  return name === undefined || name === machineLogName;
}
