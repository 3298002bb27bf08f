/** Writes down what cores do, as a story that a person can read. */
import { firstIncarnation } from '../../../server/raft/types.js';
import type {
  ChangeState,
  Effect,
  Mark,
  Membership,
  Message,
  NodeId,
} from '../../../server/raft/types.js';
import type { Network } from './network.js';

export class Transcript {
  readonly network: Network;
  readonly #lines: string[] = [];
  /** Effects of the network's history that are written down, or happened before the story. */
  #seen: number;
  #tick = 0;
  /** The tick that was named last. */
  #namedTick = -1;
  /** What each node last told each other, so that repetitions can be left out. */
  readonly #told = new Map<string, string>();
  readonly #terms = new Map<NodeId, number>();

  constructor(network: Network) {
    this.network = network;
    this.#seen = network.history.length;
    for (const { id, effect } of network.history) this.#describe(id, effect);
  }

  get text(): string {
    return `${this.#lines.join('\n')}\n`;
  }

  /** What the storyteller does to the cluster. */
  act(words: string, action: () => void): void {
    this.#lines.push('', `--- ${words}`);
    this.#namedTick = -1;
    action();
    this.network.run();
    this.#flush();
  }

  pass(ticks: number): void {
    for (let count = 0; count < ticks; count += 1) {
      this.#tick += 1;
      this.network.pass(1);
      this.#flush();
    }
  }

  #flush(): void {
    for (const { id, effect } of this.network.history.slice(this.#seen)) {
      const line = this.#describe(id, effect);
      if (line === undefined) continue;
      if (this.#namedTick !== this.#tick) this.#lines.push('', `tick ${this.#tick}`);
      this.#namedTick = this.#tick;
      this.#lines.push(`  ${line}`);
    }
    this.#seen = this.network.history.length;
  }

  #describe(id: NodeId, effect: Effect): string | undefined {
    const own = (words: string) => `${id}        ${words}`;
    switch (effect.type) {
      case 'send':
        return this.#describeMessage(id, effect.to, effect.message);
      case 'role':
        return own(this.#describeRole(id, effect));
      case 'saveHardState':
        return own(
          `saves term ${effect.term}, ${effect.vote === null ? 'no vote' : `vote for ${effect.vote}`}`,
        );
      case 'write':
        return own(`writes ${describeMarks(effect.marks)}`);
      case 'truncate':
        return own(`CUTS its log back to ${effect.offset}`);
      case 'fetchBase':
        return own(`fetches the base at ${effect.offset} from ${effect.from}`);
      case 'installBase':
        return own(`REPLACES its log by the base at ${effect.base.endOffset}`);
      case 'load':
        return own(`reads its disk from ${effect.offset} on, for ${effect.peer}`);
      case 'commit':
        return own(`COMMITS up to ${effect.offset}`);
      case 'rejoin':
        return own('has lost promises: BECOMES A NEW INCARNATION');
      case 'readReady':
        return own(`answers read ${effect.id}: ${effect.offset ?? 'no leader'}`);
      case 'transferEnded':
        return own(`transfer to ${effect.to} ${effect.ok ? 'succeeded' : 'failed'}`);
      case 'corrupt':
        return own(`CORRUPT at ${effect.offset}: ${effect.reason}`);
      case 'implausible':
        return own(`ignores a message of ${effect.from}: implausible ${effect.reason}`);
      case 'membersAnswer':
        return own(`answers the operator: ${describeAnswer(effect.state)}`);
      case 'changeMembership':
        return undefined;
    }
  }

  #describeRole(id: NodeId, { role, term, leader }: Extract<Effect, { type: 'role' }>): string {
    const isPreVote = role === 'candidate' && this.#terms.get(id) === term;
    this.#terms.set(id, term);
    if (isPreVote) return `PRE-CANDIDATE, still in term ${term}`;
    if (role !== 'follower') return `${role.toUpperCase()} in term ${term}`;
    return leader === null ? `FOLLOWER without a leader, term ${term}` : `follows ${leader}`;
  }

  /** Undefined for what says nothing new, as most heartbeats do. */
  #describeMessage(from: NodeId, to: NodeId, message: Message): string | undefined {
    const words = describe(message);
    const isRepeatable = message.type === 'heartbeat' || message.type === 'heartbeatReply';
    const key = `${from} ${to} ${message.type}`;
    if (isRepeatable && this.#told.get(key) === words) return undefined;
    this.#told.set(key, words);
    const { network } = this;
    const isSent = network.areJoined(from, to) && network.passes({ from, to, message });
    const isLost = !isSent || !network.node(to).running;
    return `${from} -> ${to}   ${words}${isLost ? '  (lost)' : ''}`;
  }
}

function describe(message: Message): string {
  const { term } = message;
  switch (message.type) {
    case 'voteRequest': {
      const { preVote, lastTerm, endOffset, transfer } = message;
      const what = preVote ? 'pre-vote' : transfer ? 'vote, as the leader asked' : 'vote';
      return `requests a ${what}: term ${term}, log ends at ${endOffset} in term ${lastTerm}`;
    }
    case 'voteReply':
      return `${message.granted ? 'grants' : 'rejects'} the ${message.preVote ? 'pre-vote' : 'vote'}, term ${term}`;
    case 'append': {
      const { prevOffset, prevTerm, marks, commitOffset } = message;
      const place = `${prevOffset} (term ${prevTerm})`;
      const what = marks.length === 0 ? `probes at ${place}` : `append after ${place}`;
      const batches = marks.length === 0 ? '' : `: ${describeMarks(marks)}`;
      return `${what}${batches}; commit ${commitOffset}`;
    }
    case 'base':
      return `has trimmed its log, which begins at ${message.offset} (term ${message.lastTerm})`;
    case 'appendReply': {
      const { rejection, matchOffset } = message;
      if (rejection === undefined) return `acknowledges up to ${matchOffset}`;
      const terms = rejection.terms.map((entry) => `${entry.term} from ${entry.startOffset}`);
      return `rejects: log ends at ${rejection.endOffset}, terms ${terms.join(', ') || 'none'}`;
    }
    case 'heartbeat': {
      const offer = message.offeredOffset === undefined ? '' : `, offer ${message.offeredOffset}`;
      return `heartbeat, commit ${message.commitOffset}${offer}${roundOf(message.round)}`;
    }
    case 'heartbeatReply':
      return `heartbeat reply, term ${term}${roundOf(message.round)}`;
    case 'timeoutNow':
      return 'take over now';
    case 'admitted':
      return `incarnation ${message.incarnation} is admitted`;
    case 'superseded':
      return `incarnation ${message.incarnation} is superseded`;
    case 'readIndexRequest':
      return `read ${message.id}: what is committed?`;
    case 'readIndexReply':
      return `read ${message.id}: ${message.offset ?? 'no leader'}`;
  }
}

function roundOf(round: number): string {
  return round === 0 ? '' : `, round ${round}`;
}

function describeMarks(marks: readonly Mark[]): string {
  const [mark, ...others] = marks;
  if (mark === undefined || others.length > 0) {
    return `${marks.length} batches up to ${marks.at(-1)?.end}`;
  }
  const { offset, end, term, membership } = mark;
  const what = membership === undefined ? '' : `, ${describeMembership(membership)}`;
  return `[${offset}, ${end}) of term ${term}${what}`;
}

function describeAnswer(state: ChangeState): string {
  return 'reason' in state ? state.reason : state.type;
}

/** The voters, and which of them are not the founding incarnation. */
function describeMembership({ members, voters, previousVoters }: Membership): string {
  const incarnations = members
    .filter(({ incarnation }) => incarnation > firstIncarnation)
    .map(({ id, incarnation }) => `, ${id} as incarnation ${incarnation}`);
  const before = previousVoters.length === 0 ? '' : ` and before ${previousVoters.join(' ')}`;
  return `MEMBERSHIP: voters ${voters.join(' ')}${before}${incarnations.join('')}`;
}
