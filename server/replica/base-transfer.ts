/**
 * Transfers base files between nodes, piece by piece. If a base is trimmed during the transfer, the request
 * restarts at the new offset as soon as the leader names it.
 */
import type { Clock } from '../../common/clock.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { decodeBase, digestOfBase, readBase } from '../log/base.js';
import type { LogState } from '../log/log-state.js';
import type { Trim } from '../log/trim.js';
import type { PeerLinks } from '../peers/peer-links.js';
import type { BasePart, PeerMessage } from '../peers/peer-messages.js';
import type { LogSummary, NodeId } from '../raft/types.js';
import type { FetchedBase, Store } from './store.js';

const pieceBytesMax = 2 ** 20;

/** A larger base is refused. The tables of a log have limits, so no valid base comes near this size. */
export const baseBytesMax = 512 * 2 ** 20;

/** A piece is requested again after this long without a reply, unless the reply may still be in transit. */
const silenceMsMax = 1000;

/** How long a file that peers ask for stays in memory. */
const servedMsMax = 10_000;

type BaseReply = Extract<PeerMessage, { type: 'baseReply' }>;

interface Fetching {
  readonly from: NodeId;
  readonly offset: number;
  readonly pieces: Buffer[];
  position: number;
  askedAtMs: number;
}

export interface BaseTransferParts {
  readonly store: Store;
  readonly clock: Clock;
  readonly links: Pick<PeerLinks, 'send' | 'isInTransit'>;
  readonly peers: () => readonly NodeId[];
  /** Receives the summary of a fetched base, for the core. */
  readonly onFetched: (base: LogSummary) => void;
}

export class BaseTransfer {
  readonly #parts: BaseTransferParts;
  #fetching: Fetching | null = null;
  #newest: FetchedBase | null = null;
  /** How often a base was wanted for a trim; the peers take turns. */
  #turn = 0;
  /** The fetched bases that the core may still ask to install. */
  readonly #fetched = new WeakMap<LogSummary, FetchedBase>();
  #served: { readonly offset: number; readonly bytes: Buffer; untilMs: number } | null = null;

  constructor(parts: BaseTransferParts) {
    this.#parts = parts;
  }

  /** Called repeatedly until the base has arrived, which also retries lost requests. */
  fetch(from: NodeId, offset: number): void {
    const current = this.#fetching;
    const isSame = current?.from === from && current.offset === offset;
    if (isSame && this.#awaitsReply) return;
    const fetching = isSame ? current : { from, offset, pieces: [], position: 0, askedAtMs: 0 };
    this.#fetching = fetching;
    this.#ask(fetching);
  }

  /** Throws INVALID_ARGUMENT if the data is not a base; the next `fetch` starts over. Throws FORMAT_UNKNOWN. */
  received(from: NodeId, { offset, position, length, piece }: BaseReply): void {
    const fetching = this.#fetching;
    const isExpected =
      fetching?.from === from && fetching.offset === offset && fetching.position === position;
    if (!isExpected) return;
    if (piece.length === 0 || length > baseBytesMax) {
      this.#fetching = null;
      return;
    }
    fetching.pieces.push(piece);
    fetching.position += piece.length;
    if (fetching.position < length) return this.#ask(fetching);
    this.#fetching = null;
    const bytes = Buffer.concat(fetching.pieces);
    const state = stateOf(bytes, from, offset);
    const { endOffset, endChain, terms, memberships } = state;
    const summary = { endOffset, endChain, terms, memberships };
    this.#newest = { offset, parts: [bytes], state };
    this.#fetched.set(summary, this.#newest);
    this.#parts.onFetched(summary);
  }

  /**
   * The base of a trim that this node cannot compute: what is to be deleted is corrupt here, and the others
   * have deleted it. The digest proves that a peer's base is the right one. Undefined until one has come; the
   * caller retries.
   */
  forTrim({ offset, digest }: Trim): FetchedBase | undefined {
    const newest = this.#newest;
    this.#newest = null;
    if (newest?.offset === offset && digestOfBase(newest.parts) === digest) return newest;
    const peers = this.#parts.peers();
    const peer = peers[this.#turn % peers.length];
    this.#turn += 1;
    // A transfer in progress, which may be for the core, takes precedence.
    if (peer !== undefined && !this.#awaitsReply) this.fetch(peer, offset);
    return undefined;
  }

  /** Puts a base that was fetched in place of the log. Resolves as `Store.install`. */
  async install(summary: LogSummary, generation: number): Promise<boolean> {
    const base = this.#fetched.get(summary);
    assert(base !== undefined, 'only a base that was fetched is installed');
    this.#newest = null;
    return this.#parts.store.install(base, generation);
  }

  /** Gives a peer a piece of this node's base. */
  async answer(to: NodeId, { offset, position }: BasePart): Promise<void> {
    const part = { offset, position, ...(await this.read(offset, position)) };
    this.#parts.links.send(to, { type: 'baseReply', term: 0, ...part });
  }

  /** A piece of this node's base, and the length of the whole; 0 if it has none there. `load` replaces the disk. */
  async read(
    offset: number,
    position: number,
    load?: () => Promise<Buffer>,
  ): Promise<Pick<BaseReply, 'length' | 'piece'>> {
    const bytes = await this.#bytesOf(offset, load);
    return { length: bytes.length, piece: bytes.subarray(position, position + pieceBytesMax) };
  }

  /** Frees the memory of a file that no peer asks for any more. */
  expire(): void {
    if (this.#served === null) return;
    if (this.#parts.clock.monotonicMs() >= this.#served.untilMs) this.#served = null;
  }

  get #awaitsReply(): boolean {
    if (this.#fetching === null) return false;
    const { clock, links } = this.#parts;
    const { from, askedAtMs } = this.#fetching;
    const dueMs = askedAtMs + silenceMsMax;
    return clock.monotonicMs() < dueMs || links.isInTransit(from, dueMs);
  }

  #ask({ from, offset, position }: Fetching): void {
    if (this.#fetching !== null) this.#fetching.askedAtMs = this.#parts.clock.monotonicMs();
    this.#parts.links.send(from, { type: 'baseRequest', term: 0, offset, position });
  }

  /** Empty if there is no base at the offset. */
  async #bytesOf(offset: number, load?: () => Promise<Buffer>): Promise<Buffer> {
    const { store, clock } = this.#parts;
    const { disk, directory } = store.files;
    if (this.#served?.offset !== offset) {
      const bytes = await (load?.() ?? readBase(disk, directory, offset));
      if (bytes === undefined) return Buffer.alloc(0);
      this.#served = { offset, bytes, untilMs: 0 };
    }
    this.#served.untilMs = clock.monotonicMs() + servedMsMax;
    return this.#served.bytes;
  }
}

function stateOf(bytes: Buffer, from: NodeId, offset: number): LogState {
  try {
    const state = decodeBase(bytes, 'file');
    if (state.endOffset === offset) return state;
    throw new LogLogError('DATA_CORRUPT', `it ends at ${state.endOffset}, not at ${offset}`);
  } catch (error) {
    // This node is too old for its cluster, so a retry cannot help.
    if (error instanceof LogLogError && error.code === 'FORMAT_UNKNOWN') throw error;
    const reason = error instanceof Error ? error.message : String(error);
    throw new LogLogError('INVALID_ARGUMENT', `invalid base from ${from}: ${reason}`);
  }
}
