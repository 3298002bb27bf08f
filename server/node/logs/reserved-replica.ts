/** What a node does for its replica of the reserved log beyond the duties of any named log. */
import type { ErrorCode, LogLogError } from '../../../proto/errors.js';
import { machineLogName } from '../../../proto/machine-log.js';
import { isLive } from '../../log/catalogue.js';
import type { NodeId } from '../../raft/types.js';
import type { Replica } from '../../replica/replica.js';
import type { HostedReplica } from './hosted-replica.js';

/** The failures of a replica that neither a retry nor disk space ends. */
const lastingCodes: ReadonlySet<ErrorCode> = new Set([
  'DATA_CORRUPT',
  'FORMAT_UNKNOWN',
  'INTERNAL',
  'WRONG_CLUSTER',
  'WRONG_NODE',
]);

export interface ReservedReplicaParts {
  readonly defaultLog: Replica;
  /** All replicas of the node, by key. */
  readonly replicas: ReadonlyMap<string, HostedReplica>;
  readonly isUnfitToLead: (id: NodeId) => boolean;
}

export class ReservedReplica {
  readonly #parts: ReservedReplicaParts;
  /** The term of the default log in which this node last handed over to that log's leader. */
  #followedTerm = 0;

  constructor(parts: ReservedReplicaParts) {
    this.#parts = parts;
  }

  /** Undefined unless it is open. */
  get replica(): Replica | undefined {
    return this.#hosted?.serving?.replica;
  }

  /** Resolves when the replica, if the node has one, is open or has failed. */
  async opened(): Promise<void> {
    await this.#hosted?.settled;
  }

  /** Whether the node must stop, as it would for its default log. A restored copy can be adopted only while it runs. */
  isFatal(failed: HostedReplica, { code }: LogLogError): boolean {
    if (failed !== this.#hosted || failed.record?.state === 'creating') return false;
    const isCopy = ({ name, record }: HostedReplica): boolean =>
      name === machineLogName && record === undefined;
    return lastingCodes.has(code) && ![...this.#parts.replicas.values()].some(isCopy);
  }

  /**
   * Hands the leadership to the leader of the default log, so that the cluster has one leader to maintain. Each node does so
   * once per term: a leader that steps aside again has a reason. `isRequested` is for an operator's transfer.
   */
  async joinLeaders(isRequested: boolean): Promise<void> {
    const { defaultLog, isUnfitToLead } = this.#parts;
    const { leader, term } = defaultLog.control.driver.role;
    const { serving, record } = this.#hosted ?? {};
    if (serving === undefined || leader === null || term === this.#followedTerm) return;
    const { driver } = serving.replica.control;
    const successors = isRequested ? driver.successors : serving.leading?.successors;
    if (record?.state !== 'ready' || successors?.includes(leader) !== true) return;
    if (!isRequested && (serving.pinnedTerm === driver.role.term || isUnfitToLead(leader))) return;
    this.#followedTerm = term;
    await serving.handOver(leader);
  }

  get #hosted(): HostedReplica | undefined {
    for (const replica of this.#parts.replicas.values()) {
      const { record } = replica;
      if (record?.name === machineLogName && isLive(record) && !replica.isForeign) return replica;
    }
    return undefined;
  }
}
