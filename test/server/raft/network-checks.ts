/** Checks the invariants on real cores in a network, after every step and message. */
import {
  checkElectable,
  checkSent,
  demand,
  isMajority,
  LogMatching,
  TermLeaders,
} from './invariants.js';
import type { Sender, Voter } from './invariants.js';
import { lastOf, membershipsIn } from './marks.js';
import type { Node } from './network.js';
import { findMember } from '../../../server/raft/membership.js';
import type {
  Effect,
  Event,
  Mark,
  Membership,
  Message,
  NodeId,
} from '../../../server/raft/types.js';

export class NetworkChecks {
  /** The log as far as anybody has committed it. */
  readonly committed: Mark[] = [];
  /** For each of those the term in which it was committed, which may be later than its own. */
  readonly #committedTerms: number[] = [];
  readonly #leaders = new TermLeaders();
  readonly #leaderLogs = new Map<number, readonly Mark[]>();
  readonly #matching = new LogMatching();
  /** What was committed when a question was asked. */
  readonly #asked = new Map<string, number>();
  readonly #nodes: ReadonlyMap<NodeId, Node>;
  readonly #founding: Membership;

  constructor(nodes: ReadonlyMap<NodeId, Node>, founding: Membership) {
    this.#nodes = nodes;
    this.#founding = founding;
  }

  get committedEnd(): number {
    return lastOf(this.committed).end;
  }

  /** The batches that a base at `offset` stands for. */
  committedTo(offset: number): Mark[] {
    return this.committed.filter(({ end }) => end <= offset);
  }

  /** Before the node takes the event. */
  onEvent(node: Node, event: Event): void {
    if (event.type === 'readIndex') {
      this.#asked.set(`${node.id} ${event.id}`, this.committedEnd);
    }
  }

  /** After the node took an event and its log was brought up to date with the effects. */
  onEffects(node: Node, effects: readonly Effect[]): void {
    for (const effect of effects) this.#onEffect(node, effect);
    const { core, log } = node;
    demand(core.endOffset === lastOf(log).end, 'the core knows where its log ends');
    demand(core.commitOffset <= core.endOffset, 'a log is committed up to its end at most');
    demand((core.terms.at(-1)?.term ?? 0) === lastOf(log).term, 'the term table follows the log');
    if (core.role === 'leader') this.#onLeader(node);
    this.checkDurability();
    const isChange = (effect: Effect) =>
      effect.type === 'write' && effect.marks.some(({ membership }) => membership !== undefined);
    if (!effects.some(isChange)) return;
    checkElectable([...this.#nodes.values()].map((each) => voterOf(each, this.#founding)));
  }

  /** After `count` batches were added to a log. */
  onExtended(log: readonly Mark[], count: number): void {
    for (const mark of log.slice(log.length - count)) this.#matching.add(mark);
  }

  /** When a message really leaves a node. */
  onSend(node: Node, to: NodeId, message: Message): void {
    checkSent(senderOf(node, this.#founding), to, message);
    if (message.type !== 'appendReply' || message.matchOffset === 0) return;
    const endsThere = ({ end }: Mark) => end === message.matchOffset;
    const lead = this.#leaderLogs.get(message.term)?.find(endsThere);
    const isLeaders = lead?.chain === node.disk.durable.find(endsThere)?.chain;
    demand(isLeaders, "what is acknowledged is in the leader's log");
  }

  /**
   * What is committed is on the disks of a quorum, but for losses that are not made good yet. While
   * voters change, no quorum can do without a node that has it.
   */
  checkDurability(): void {
    const last = this.committed.at(-1);
    if (last === undefined) return;
    const index = this.committed.length - 1;
    const holds = (id: NodeId) => {
      const disk = this.#nodes.get(id)?.disk;
      return (
        disk !== undefined && (disk.lost !== null || disk.durable[index]?.chain === last.chain)
      );
    };
    const membership = membershipsIn(this.committed).at(-1) ?? this.#founding;
    const isHeld =
      membership.previousVoters.length === 0
        ? isMajority(membership, holds)
        : !isMajority(membership, (id) => !holds(id));
    demand(isHeld, 'a quorum holds what is committed');
  }

  #onEffect(node: Node, effect: Effect): void {
    if (effect.type === 'corrupt') throw new Error(`corrupt at ${effect.offset}: ${effect.reason}`);
    demand(effect.type !== 'implausible', 'healthy nodes send nothing implausible');
    if (effect.type === 'commit') this.#onCommit(node, effect.offset);
    if (effect.type === 'role' && effect.role === 'leader') {
      this.#leaders.add(effect.term, node.id);
    }
    if (effect.type !== 'readReady') return;
    const asked = this.#asked.get(`${node.id} ${effect.id}`);
    demand(asked !== undefined, 'a question is answered once');
    this.#asked.delete(`${node.id} ${effect.id}`);
    demand(effect.offset === undefined || effect.offset >= asked, 'no stale answer');
  }

  #onCommit(node: Node, offset: number): void {
    demand(offset > node.commitOffset, 'the commit offset never moves back');
    node.commitOffset = offset;
    const count = node.log.findIndex((mark) => mark.end === offset) + 1;
    demand(count > 0, 'the commit offset lies between batches');
    // From a few before on only: what lies further back was compared when it was committed.
    for (let index = Math.max(0, this.committed.length - 8); index < count; index += 1) {
      const mark = lastOf(node.log.slice(index, index + 1));
      const known = this.committed[index];
      if (known === undefined) {
        const isOffered = mark.term === node.core.term && mark.membership === undefined;
        demand(
          node.core.role === 'leader' || isOffered,
          'the leader is the first to commit memberships and earlier terms',
        );
        this.committed.push(mark);
        this.#committedTerms.push(node.core.term);
      } else demand(known.chain === mark.chain, 'what is committed never changes');
    }
    const last = this.committed[count - 1];
    demand(last?.chain === lastOf(node.log.slice(0, count)).chain, 'one log is committed');
  }

  #onLeader(node: Node): void {
    if (this.#leaderLogs.get(node.core.term) === undefined) {
      for (const [index, term] of this.#committedTerms.entries()) {
        // A late vote can make a leader of whom what was committed in a later term is not asked.
        if (term >= node.core.term) continue;
        const isKept = node.log[index]?.chain === this.committed[index]?.chain;
        demand(isKept, 'leader completeness');
      }
    }
    this.#leaderLogs.set(node.core.term, [...node.log]);
  }
}

/** With all of its log, since a sync takes no election timeout. */
function voterOf({ id, disk, log }: Node, founding: Membership): Voter {
  const { end: endOffset, term: lastTerm } = lastOf(log);
  return {
    id,
    incarnation: disk.incarnation,
    isAdmitted: disk.lost === null && disk.admitted === disk.incarnation,
    lastTerm,
    endOffset,
    membership: membershipsIn(log).at(-1) ?? founding,
  };
}

function senderOf({ id, disk, log, commitOffset }: Node, founding: Membership): Sender {
  const committed = membershipsIn(log).findLast(({ end }) => end <= commitOffset) ?? founding;
  return {
    id,
    term: disk.term,
    vote: disk.vote,
    isAdmitted: disk.admitted === disk.incarnation,
    holds: (offset) => disk.durable.some(({ end }) => end === offset),
    admitted: (node) => findMember(committed, node)?.incarnation,
  };
}
