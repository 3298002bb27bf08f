import { lastOf, membershipsIn } from './marks.js';
import { firstIncarnation } from '../../../server/raft/types.js';
import type {
  Effect,
  Event,
  LogSummary,
  Mark,
  NodeId,
  PeerState,
  RaftStart,
  TermStart,
} from '../../../server/raft/types.js';

/** A copy of a data directory. */
export interface DiskImage {
  readonly term: number;
  readonly vote: NodeId | null;
  readonly incarnation: number;
  readonly admitted: number | null;
  readonly durable: readonly Mark[];
}

/** What one node has on disk, and what of it would survive a crash now. */
export class SimulatedDisk {
  term = 0;
  vote: NodeId | null = null;
  incarnation = firstIncarnation;
  admitted: number | null = firstIncarnation;
  /** The incarnation whose promises are lost, until another one is admitted. */
  lost: number | null = null;
  written: Mark[] = [];
  durable: Mark[] = [];
  /** Where the kept log begins: `durable` has the batches before it for the checks alone. */
  firstOffset = 0;
  generation = 0;
  /** Of the process that runs on it: its number, and the term that it found. */
  process = { process: 0, startTerm: 0 };
  /** While held, nothing is synced. */
  held = false;

  /** Of a node that has promised nothing yet, and waits to be admitted. */
  renew(incarnation: number): void {
    this.incarnation = incarnation;
    this.admitted = null;
  }

  /** A log from another life. */
  fill(marks: readonly Mark[], term: number): void {
    this.written = [...marks];
    this.durable = [...marks];
    this.firstOffset = 0;
    this.term = term;
  }

  save(effect: Extract<Effect, { type: 'saveHardState' }>): void {
    this.term = effect.term;
    this.vote = effect.vote;
    this.admitted = effect.admitted;
    if (this.admitted !== null && this.admitted !== this.lost) this.lost = null;
  }

  /** What this node says of itself on a new link. */
  get peerState(): PeerState {
    const { incarnation, process, term } = this;
    return { incarnation, ...process, term, durableOffset: lastOf(this.durable).end };
  }

  image(): DiskImage {
    const { term, vote, incarnation, admitted, durable } = this;
    return { term, vote, incarnation, admitted, durable: [...durable] };
  }

  /** While the node is down: what the directory was at another time. */
  putBack(image: DiskImage): void {
    this.fill(image.durable, image.term);
    this.vote = image.vote;
    this.incarnation = image.incarnation;
    this.admitted = image.admitted;
    this.lost = image.incarnation;
  }

  /** While the node is down: another directory, with nothing in it. */
  wipe(incarnation: number): void {
    this.putBack({
      term: 0,
      vote: null,
      incarnation: this.incarnation,
      admitted: null,
      durable: [],
    });
    this.incarnation = incarnation;
  }

  write(marks: readonly Mark[]): void {
    this.written.push(...marks);
  }

  truncate(offset: number, generation: number): void {
    this.written = this.written.filter((mark) => mark.end <= offset);
    this.durable = this.durable.filter((mark) => mark.end <= offset);
    this.generation = generation;
  }

  /** Puts a base in place of the log; `marks` are the batches that it stands for. */
  install(marks: readonly Mark[], generation: number): void {
    this.written = [...marks];
    this.durable = [...marks];
    this.firstOffset = lastOf(marks).end;
    this.generation = generation;
  }

  /** Makes everything durable; the event that says so, if that is news. */
  sync(): Event | undefined {
    if (this.held || this.durable.length === this.written.length) return undefined;
    this.durable = [...this.written];
    const offset = lastOf(this.durable).end;
    return { type: 'synced', generation: this.generation, offset };
  }

  /** Loses what is not synced, except the first `kept` batches of it. */
  crash(kept: number): void {
    this.written = this.written.slice(0, this.durable.length + kept);
    this.durable = [...this.written];
    this.generation = 0;
    this.held = false;
  }

  start(commitOffset: number): RaftStart {
    const { term, vote, incarnation } = this;
    this.process = { process: this.process.process + 1, startTerm: term };
    const { firstOffset } = this;
    return {
      term,
      vote,
      ...summaryOf(this.durable),
      firstOffset,
      firstChain: lastOf(this.durable.filter((mark) => mark.end <= firstOffset)).chain,
      commitOffset,
      incarnation,
      admitted: this.admitted === incarnation,
    };
  }

  read(load: Extract<Effect, { type: 'load' }>): Event {
    const { peer, offset, bytesMax } = load;
    if (offset < this.firstOffset) return { type: 'loaded', peer, offset, marks: [] };
    const from = this.durable.findIndex((mark) => mark.offset === offset);
    if (from < 0) return { type: 'loaded', peer, offset, marks: [] };
    const rest = this.durable.slice(from);
    const marks = rest.filter((mark, index) => index === 0 || mark.end - offset <= bytesMax);
    const previous = this.durable[from - 1];
    const prevChain = previous !== undefined && { prevChain: previous.chain };
    return { type: 'loaded', peer, offset, ...prevChain, marks };
  }
}

/** What a log says up to its end. */
export function summaryOf(marks: readonly Mark[]): LogSummary {
  const { end: endOffset, chain: endChain } = lastOf(marks);
  const terms: TermStart[] = [];
  for (const { offset, term } of marks) {
    if (terms.at(-1)?.term !== term) terms.push({ term, startOffset: offset });
  }
  return { endOffset, endChain, terms, memberships: membershipsIn(marks) };
}
