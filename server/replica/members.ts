/** The members of the cluster, their client addresses, and the leader as far as this node knows. */
import type { LeaderHint, Outcome } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';
import type { LeaderChange, NodeAddress } from '../../proto/node-status.js';
import type { Member, Membership, NodeId } from '../raft/types.js';
import type { LogSettings } from '../settings/log-settings.js';

type PeerSettings = Pick<LogSettings, 'peers' | 'otherAddresses'>;

/** The configured address takes precedence over the log. Empty if it is unknown. */
export function peerAddressOf(
  { id, address }: Pick<Member, 'id' | 'address'>,
  { peers, otherAddresses }: PeerSettings,
): string {
  return peers.get(id) ?? (address || (otherAddresses?.get(id) ?? ''));
}

export class Members {
  readonly #ownId: NodeId;
  /** What the log says of the members now. */
  #current: () => Membership;
  #ids: readonly NodeId[] = [];
  /** The membership from which `#ids` and `#listed` were computed. */
  #seen: Membership | null = null;
  /** The node that an operator is about to add. */
  #expected: Pick<Member, 'id' | 'address'> | null = null;
  readonly #addresses = new Map<NodeId, string>();
  /** Cached, because clients and the command line ask for it all the time. */
  #listed: readonly NodeAddress[] | null = null;
  #leader: NodeId | null = null;
  #term = 0;
  /** The number of leader changes that this node has seen. */
  leaderChanges = 0;
  /** A leader has reported that this node is no longer a member. Its own log never learns that. */
  isRemoved = false;

  constructor(founding: Membership, ownId: NodeId) {
    this.#current = () => founding;
    this.#ownId = ownId;
  }

  /** Sorted. A returned list is never modified. */
  get ids(): readonly NodeId[] {
    this.#review();
    return this.#ids;
  }

  /** The members other than this node. */
  get others(): readonly NodeId[] {
    return this.ids.filter((id) => id !== this.#ownId);
  }

  get votersCount(): number {
    return this.#current().voters.length;
  }

  /** Takes the membership from the log from now on, instead of the founding list. */
  follow(current: () => Membership): void {
    this.#current = current;
  }

  expect(node: Pick<Member, 'id' | 'address'> | null): void {
    this.#expected = node;
  }

  /** The addresses at which this node dials its peers. */
  peerAddresses(settings: PeerSettings): ReadonlyMap<NodeId, string> {
    const listed = [
      ...(this.#expected === null ? [] : [this.#expected]),
      ...this.#current().members,
    ];
    const addresses = listed.map((member) => [member.id, peerAddressOf(member, settings)] as const);
    return new Map(addresses.filter(([id, address]) => id !== this.#ownId && address !== ''));
  }

  /**
   * The nodes whose address may have changed. A membership that lacks this incarnation precedes its admission, and
   * the node cannot receive the later ones unless it reaches the leader.
   */
  outdatedPeers(given: ReadonlyMap<NodeId, string>, incarnation: number): readonly NodeId[] {
    const own = this.#current().members.find(({ id }) => id === this.#ownId);
    return own?.incarnation === incarnation ? [] : this.others.filter((id) => !given.has(id));
  }

  /** Returns whether the leader or term has changed. */
  setLeader(leader: NodeId | null, term: number): boolean {
    const changed = leader !== this.#leader || term !== this.#term;
    if (leader !== null && leader !== this.#leader) this.leaderChanges += 1;
    if (leader !== null) this.isRemoved = false;
    this.#leader = leader;
    this.#term = term;
    return changed;
  }

  /** Returns whether the leader's address has changed. */
  setAddress(id: NodeId, clientAddress: string): boolean {
    if (clientAddress === '' || this.#addresses.get(id) === clientAddress) return false;
    this.#addresses.set(id, clientAddress);
    this.#listed = null;
    return id === this.#leader;
  }

  get leader(): LeaderHint | undefined {
    if (this.#leader === null) return undefined;
    const address = this.#addresses.get(this.#leader);
    return { id: this.#leader, ...(address !== undefined && { address }) };
  }

  /** Why this node cannot do what only the leader can, and which node can. */
  notLeader(outcome: Outcome = 'none'): LogLogError {
    const { leader } = this;
    if (leader === undefined) {
      const reason = this.isRemoved ? 'was removed from the cluster' : 'has no known leader';
      return new LogLogError('NO_LEADER', `this node ${reason}`, { outcome });
    }
    if (leader.id === this.#ownId) {
      return new LogLogError('NO_LEADER', 'a leadership transfer is in progress', {
        outcome,
      });
    }
    return new LogLogError('NOT_LEADER', `${leader.id} is the leader`, { outcome, leader });
  }

  get leaderChange(): LeaderChange {
    const { leader } = this;
    return { term: this.#term, ...(leader !== undefined && { leader }) };
  }

  get addresses(): readonly NodeAddress[] {
    const { voters, previousVoters } = this.#review();
    this.#listed ??= this.#ids.map((id) => {
      const address = this.#addresses.get(id);
      const votes = voters.includes(id) || previousVoters.includes(id);
      return { id, votes, ...(address !== undefined && { address }) };
    });
    return this.#listed;
  }

  #review(): Membership {
    const membership = this.#current();
    if (membership !== this.#seen) {
      this.#seen = membership;
      this.#ids = membership.members.map(({ id }) => id).toSorted();
      this.#listed = null;
    }
    return membership;
  }
}
