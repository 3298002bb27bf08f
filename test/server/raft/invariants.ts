/**
 * What Raft guarantees (Raft paper, figure 3), and what a node has to have on disk before it says it.
 * The core's tests, the search of its states and the simulator all check these.
 */
import type { Membership, Message, NodeId } from '../../../server/raft/types.js';

export class BrokenInvariant extends Error {}

export function demand(condition: boolean, invariant: string): asserts condition {
  if (!condition) throw new BrokenInvariant(invariant);
}

/** Election safety: a term has at most one leader. */
export class TermLeaders {
  readonly #leaders = new Map<number, NodeId>();

  /** Returns whether this is news. */
  add(term: number, id: NodeId): boolean {
    const known = this.#leaders.get(term);
    demand(known === undefined || known === id, `${known} and ${id} lead in term ${term}`);
    this.#leaders.set(term, id);
    return known === undefined;
  }
}

/** Log matching: one term and end means one batch, and one log up to there. */
export class LogMatching {
  readonly #chains = new Map<string, string>();

  add(batch: { readonly term: number; readonly end: number; readonly chain: string }): void {
    const { term, end, chain } = batch;
    const key = `${term} ${end}`;
    const known = this.#chains.get(key);
    demand(known === undefined || known === chain, `two logs end at ${end} in term ${term}`);
    this.#chains.set(key, chain);
  }
}

/** A majority of the voters and, while they change, one of the previous voters too. */
export function isMajority(
  { voters, previousVoters }: Membership,
  has: (id: NodeId) => boolean,
): boolean {
  const [now, before] = [voters, previousVoters].map((ids) => ({
    count: ids.length,
    having: ids.filter(has).length,
  }));
  const isOf = (list = { count: 0, having: 0 }) =>
    list.count === 0 || list.having > list.count - list.having;
  return isOf(now) && isOf(before);
}

/** What is on the disk of a voter, as far as an election depends on it. */
export interface Voter {
  readonly id: NodeId;
  readonly incarnation: number;
  readonly isAdmitted: boolean;
  readonly lastTerm: number;
  readonly endOffset: number;
  /** What its log says last. */
  readonly membership: Membership;
}

/** Whether `voter` can vote for `candidate`, and its vote counts. */
export function isSupporter(candidate: Voter, voter: Voter): boolean {
  const { lastTerm, endOffset } = voter;
  const isUpToDate =
    candidate.lastTerm > lastTerm ||
    (candidate.lastTerm === lastTerm && candidate.endOffset >= endOffset);
  // A node that was admitted a moment ago may not have the batch that says so.
  const known = candidate.membership.members.find(({ id }) => id === voter.id);
  const isCounted = voter === candidate || known?.incarnation === voter.incarnation;
  return candidate.isAdmitted && voter.isAdmitted && isCounted && isUpToDate;
}

/**
 * There is always somebody whom a majority can elect. Otherwise the cluster has ended: nobody could
 * commit anything again, an admission least of all.
 */
export function checkElectable(nodes: readonly Voter[]): void {
  demand(
    nodes.some((node) => isElectable(node, nodes)),
    'a majority can elect somebody',
  );
}

export function isElectable(candidate: Voter, nodes: readonly Voter[]): boolean {
  const { voters, previousVoters } = candidate.membership;
  if (![...voters, ...previousVoters].includes(candidate.id)) return false;
  return isMajority(candidate.membership, (id) =>
    nodes.some((voter) => voter.id === id && isSupporter(candidate, voter)),
  );
}

/** What is on the disk of a node that sends a message. */
export interface Sender {
  readonly id: NodeId;
  readonly term: number;
  readonly vote: NodeId | null;
  readonly isAdmitted: boolean;
  /** Whether a synced batch ends there. */
  holds(offset: number): boolean;
  /** The incarnation of a node that its committed log names. */
  admitted(node: NodeId): number | undefined;
}

/** When a message leaves a node, what it says must be on that node's disk. */
export function checkSent(sender: Sender, to: NodeId, message: Message): void {
  const { id, term, vote } = sender;
  demand(sender.isAdmitted, 'a node that is not admitted sends nothing');
  const isVoting = message.type === 'voteRequest' || message.type === 'voteReply';
  if (isVoting && message.preVote) return;
  demand(term >= message.term, 'a term is durable before it is sent');
  if (message.type === 'voteReply' && message.granted) {
    demand(term === message.term && vote === to, 'a vote is durable before it is sent');
  }
  if (message.type === 'voteRequest') {
    demand(term === message.term && vote === id, 'a candidate votes for itself');
  }
  if (message.type === 'appendReply') {
    const { matchOffset } = message;
    demand(matchOffset === 0 || sender.holds(matchOffset), 'what is acknowledged is durable');
  }
  if (message.type === 'heartbeat' && message.offeredOffset !== undefined)
    demand(sender.holds(message.offeredOffset), 'what is offered is durable');
  if (message.type === 'admitted') {
    const isCommitted = sender.admitted(to) === message.incarnation;
    demand(isCommitted, 'a node is told of its admission once that is committed');
  }
}
