/** Explains why configured nodes and members do not vote. */
import type { NonVoter } from '../../proto/node-status.js';
import type { ClusterAnswer, Neighbours } from '../identity/bootstrap.js';
import type { NodeId } from '../raft/types.js';
import type { Replica } from '../replica/replica.js';
import type { LogSettings } from '../settings/log-settings.js';

export interface NonVoterParts {
  readonly settings: Pick<LogSettings, 'id' | 'peers'>;
  readonly defaultLog: Replica;
  /** Asks the configured peers for their clusters. */
  readonly askPeers: Neighbours['ask'] | undefined;
  readonly obstacleWith: (learner: NodeId) => string | undefined;
}

export class NonVoters {
  readonly #parts: NonVoterParts;
  #answers: ReadonlyMap<NodeId, ClusterAnswer | string> = new Map();
  #isAsking = false;

  constructor(parts: NonVoterParts) {
    this.#parts = parts;
  }

  /** Empty unless this node leads. */
  get list(): NonVoter[] {
    const { settings, defaultLog } = this.#parts;
    const { driver, members } = defaultLog.control;
    if (driver.leadingTerm === null) return [];
    return [...new Set([...settings.peers.keys(), ...members.ids])]
      .filter((id) => !driver.membership.voters.includes(id))
      .toSorted()
      .map((id) => ({
        id,
        reason: members.ids.includes(id) ? this.#learnerReason(id) : this.#absenceReason(id),
      }));
  }

  /** Only a sole voter asks. In a larger cluster, a node that is configured but no member was usually removed. */
  async refresh(): Promise<void> {
    const { askPeers, defaultLog } = this.#parts;
    if (askPeers === undefined || this.#isAsking) return;
    const { votersCount, ids } = defaultLog.control.members;
    const isDue = votersCount === 1 && this.list.some(({ id }) => !ids.includes(id));
    this.#isAsking = true;
    this.#answers = isDue ? await askPeers() : new Map();
    this.#isAsking = false;
  }

  #learnerReason(id: NodeId): string {
    if (!this.#parts.defaultLog.control.capacity.reports.has(id))
      return 'it is a learner, and does not respond';
    return this.#parts.obstacleWith(id) ?? 'it is a learner, and has not been promoted';
  }

  #absenceReason(id: NodeId): string {
    const { settings, defaultLog } = this.#parts;
    const address = settings.peers.get(id) ?? '';
    const answer = this.#answers.get(id);
    if (answer === undefined) return `it is in the peers of ${settings.id}, but is not a member`;
    if (typeof answer === 'string') return silenceReason(id, address, answer);
    if (answer.nodeId !== id)
      return `${address} runs as node ${answer.nodeId}; set LOGLOG_ID=${id} on that host`;
    if (answer.phase === 'member' && answer.clusterId !== defaultLog.identity.clusterId)
      return `${address} belongs to another cluster; check its data directory`;
    return `it runs at ${address}, but has not been added; if this persists, see its log`;
  }
}

/** A node with a wrong ID or certificate refuses to start, so from here it looks like one that was never started. */
function silenceReason(id: NodeId, address: string, failure: string): string {
  // Node.js gives no message if every address of a name fails.
  if (failure !== '' && !failure.includes('ECONNREFUSED'))
    return `cannot query ${address} (${failure.trim()}); check that host, its certificate and the firewall`;
  return (
    `nothing listens on ${address}; start it with LOGLOG_ID=${id} and a certificate for ${id}, ` +
    'and check that its name does not resolve to a loopback address such as 127.0.1.1 on that host'
  );
}
