/**
 * What this node sends to its peers. The core's appends only name batches. The outbox adds, for each
 * peer, a reference to the body if the peer should have it from the client, or else the body. Batches
 * that are no longer in memory are read from the disk, at a limited rate.
 */
import type { Batch, BatchHeader, Chain, ProducerId } from '../../../proto/batch.js';
import { batchEnd, decodeHeader, nextChain, noProducer } from '../../../proto/batch.js';
import type { Clock } from '../../../common/clock.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Log } from '../../log/log.js';
import { isLoss } from '../../log/corruption.js';
import { isTooLate } from '../../log/trim.js';
import type { Members } from '../members.js';
import type { Item, PeerTransport } from '../../peers/peer-messages.js';
import type { Mark, Message, NodeId } from '../../raft/types.js';
import { CommitNotices } from './commit-notices.js';

/** The disk read rate for one peer that catches up. It is limited because appends need the disk as well. */
const catchUpBytesPerSecondMax = 128 * 2 ** 20;

/** A load is decoded and sent without a pause, during which appends wait. A mebibyte can have thousands of batches. */
export const loadBatchesTarget = 512;

/**
 * After a peer lacked a body, the next batches of that producer go to it inline, since each missing body
 * delays the commit by a wait and a round trip. The body may only have been late; then references are
 * better again at once. Or the client's connection to that peer hangs, and no body will arrive for a long
 * time. So one batch goes inline after the first miss, and twice as many after each further one.
 */
const inlineAfterMissing = { first: 1, max: 256 } as const;

/** After so many references without a miss, earlier misses are forgotten. */
const trustedAfterReferences = 64;

/** Batches that can be sent as references; older ones go inline. */
const ordersMax = 8192;

/** Pairs of a peer and a producer whose misses are remembered. */
const missesMax = 1024;

/** The pause before a corrupt batch is read again. */
const unreadableRetryMs = 1000;

/** Body bytes in one reply to a request for bodies; a single larger body still goes. */
const bodiesBytesMax = 2 ** 20;

interface Misses {
  /** Batches that still go inline. */
  inlineLeft: number;
  /** Batches that go inline after the next miss. */
  inlineNext: number;
  /** References sent since the last miss. */
  referencesSent: number;
}

/** What was read from the log for a peer. */
interface Loaded {
  readonly chainBefore: Chain | undefined;
  readonly batches: readonly Batch[];
}

type CoreAppend = Extract<Message, { type: 'append' }>;

type Sender = Pick<PeerTransport, 'send'>;

export class Outbox {
  readonly #log: Log;
  readonly #members: Pick<Members, 'ids'>;
  readonly #transport: CommitNotices;
  readonly #clock: Clock;
  readonly #onFailed: (error: unknown) => void;
  /** By the batch's offset: the members that the client sent the body to. */
  readonly #uploadedTo = new Map<number, readonly NodeId[]>();
  /** What was read from the disk for a peer, until the next read. */
  readonly #loaded = new Map<NodeId, ReadonlyMap<number, Batch>>();
  /** Appends that wait for the disk; the core's limit on what is in flight bounds them. */
  readonly #waiting = new Map<NodeId, CoreAppend[]>();
  /** Where the log ended when the link came up. A peer that restarted has no older bodies in memory. */
  readonly #linkedAt = new Map<NodeId, number>();
  /** By peer and producer. */
  readonly #misses = new Map<string, Misses>();
  readonly #nextLoadMs = new Map<NodeId, number>();

  constructor(
    log: Log,
    members: Pick<Members, 'ids'>,
    transport: Sender,
    clock: Clock,
    /** The log could not be read. */
    onFailed: (error: unknown) => void,
  ) {
    this.#log = log;
    this.#members = members;
    this.#transport = new CommitNotices(transport, clock);
    this.#clock = clock;
    this.#onFailed = onFailed;
  }

  /** This leader may order other batches at the offsets of the last one. */
  beginTerm(): void {
    this.#uploadedTo.clear();
    this.#misses.clear();
  }

  /** Says which nodes the client has sent the body to; before the batch is sent. */
  ordered({ header }: Batch, stagedAt: readonly NodeId[]): void {
    if (stagedAt.length === 0) return;
    // Only members, so that a client cannot fill the memory with names.
    this.#uploadedTo.set(
      header.offset,
      this.#members.ids.filter((id) => stagedAt.includes(id)),
    );
    for (const oldest of this.#uploadedTo.keys()) {
      if (this.#uploadedTo.size <= ordersMax) break;
      this.#uploadedTo.delete(oldest);
    }
  }

  link(peer: NodeId, up: boolean): void {
    this.#transport.forget(peer);
    this.#loaded.delete(peer);
    this.#waiting.delete(peer);
    if (up) this.#linkedAt.set(peer, this.#log.endOffset);
  }

  /** Sends a message; an append takes its batches along, and waits while they are read from the disk. */
  send(to: NodeId, message: Message): void {
    if (message.type !== 'append') {
      this.#transport.send(to, message);
      return;
    }
    const waiting = this.#waiting.get(to);
    if (waiting !== undefined) {
      waiting.push(message);
    } else if (!this.#sendFromMemory(to, message)) {
      const queue = [message];
      this.#waiting.set(to, queue);
      this.#sendWaiting(to, queue).catch(this.#onFailed);
    }
  }

  /**
   * Reads batches for a peer, and the chain value before them where it can be told. The batches are
   * kept for the appends that will name them.
   */
  async load(peer: NodeId, offset: number, bytesMax: number): Promise<Loaded> {
    const bytes = Math.min(bytesMax, loadBatchesTarget * this.#batchBytesOf(peer));
    await this.#awaitTurn(peer, bytes);
    const batches = await this.#batchesFrom(offset, bytes);
    const [first] = batches;
    const chainBefore = first && (await this.#chainBefore(peer, first));
    this.#loaded.set(peer, new Map(batches.map((batch) => [batch.header.offset, batch])));
    return { chainBefore, batches };
  }

  /** The mean size of the batches in the peer's last load, which predicts the next; Infinity if there is none. */
  #batchBytesOf(peer: NodeId): number {
    const loaded = this.#loaded.get(peer);
    if (loaded === undefined || loaded.size === 0) return Infinity;
    let bytes = 0;
    for (const { headerBytes, body } of loaded.values()) bytes += headerBytes.length + body.length;
    return Math.ceil(bytes / loaded.size);
  }

  /** Sends bodies that a follower lacks. */
  async bodiesFor(peer: NodeId, term: number, offsets: readonly number[]): Promise<void> {
    let items: Item[] = [];
    let bytes = 0;
    for (const offset of offsets) {
      const batch = this.#log.recentBatch(offset) ?? (await this.#batchesFrom(offset, 1))[0];
      if (batch?.header.offset !== offset) continue;
      this.#missed(peer, batch.header.producer);
      items.push(batch);
      bytes += batch.body.length;
      if (bytes < bodiesBytesMax) continue;
      this.#transport.send(peer, { type: 'bodies', term, items });
      items = [];
      bytes = 0;
    }
    if (items.length > 0) this.#transport.send(peer, { type: 'bodies', term, items });
  }

  #sendFromMemory(to: NodeId, { marks, ...rest }: CoreAppend): boolean {
    const items: Item[] = [];
    for (const mark of marks) {
      const item = this.#itemFor(to, mark);
      if (item === undefined) return false;
      items.push(item);
    }
    this.#transport.send(to, { items, ...rest });
    return true;
  }

  /** Ends when the queue is empty, or was dropped because the link changed. */
  async #sendWaiting(to: NodeId, queue: CoreAppend[]): Promise<void> {
    for (let append = queue.shift(); append !== undefined; append = queue.shift()) {
      const [first] = append.marks;
      const last = append.marks.at(-1);
      // An append without batches only asks for the peer's end; it just keeps its place in the queue.
      if (first !== undefined && last !== undefined) {
        await this.#loadRun(to, first.offset, last.end);
      }
      if (this.#waiting.get(to) !== queue) return;
      // A batch that is still missing was truncated, or is not on the disk yet. The core sends it again.
      this.#sendFromMemory(to, append);
    }
    this.#waiting.delete(to);
  }

  #itemFor(to: NodeId, mark: Mark): Item | undefined {
    const loaded = this.#loaded.get(to)?.get(mark.offset);
    if (loaded !== undefined && loaded.header.chain === mark.chain) return loaded;
    if (this.#uploadedTo.get(mark.offset)?.includes(to) === true) {
      const head = this.#log.recentHead(mark.offset);
      if (head !== undefined && this.#hasBody(to, head.header)) return head;
    }
    return this.#log.recentBatch(mark.offset);
  }

  /** Whether the peer should have a body that the client has sent it. */
  #hasBody(peer: NodeId, { offset, producer }: BatchHeader): boolean {
    if (offset < (this.#linkedAt.get(peer) ?? 0)) return false;
    const key = `${peer} ${producer}`;
    const misses = this.#misses.get(key);
    if (misses === undefined) return true;
    if (misses.inlineLeft > 0) {
      misses.inlineLeft -= 1;
      return false;
    }
    misses.referencesSent += 1;
    if (misses.referencesSent >= trustedAfterReferences) this.#misses.delete(key);
    return true;
  }

  #missed(peer: NodeId, producer: ProducerId): void {
    if (producer === noProducer) return;
    const key = `${peer} ${producer}`;
    if (this.#misses.size >= missesMax) this.#misses.clear();
    const inlineLeft = this.#misses.get(key)?.inlineNext ?? inlineAfterMissing.first;
    const inlineNext = Math.min(2 * inlineLeft, inlineAfterMissing.max);
    this.#misses.set(key, { inlineLeft, inlineNext, referencesSent: 0 });
  }

  /** Reads all batches of an append; one read ends with its segment. */
  async #loadRun(peer: NodeId, offset: number, end: number): Promise<void> {
    await this.#awaitTurn(peer, end - offset);
    const loaded = new Map<number, Batch>();
    for (let at = offset; at < end;) {
      const batches = await this.#batchesFrom(at, end - at);
      const last = batches.at(-1);
      if (last === undefined) break;
      for (const batch of batches) loaded.set(batch.header.offset, batch);
      at = batchEnd(last.header);
    }
    this.#loaded.set(peer, loaded);
  }

  /**
   * With it the peer notices that its log differs from this one although the terms are the same.
   * The batch before `next` is the last of the previous load, or else is read from the log.
   */
  async #chainBefore(peer: NodeId, next: Batch): Promise<Chain | undefined> {
    const { offset, chain } = next.header;
    const loaded = [...(this.#loaded.get(peer)?.values() ?? [])].at(-1);
    const isNext = loaded !== undefined && batchEnd(loaded.header) === offset;
    const previous = isNext ? loaded.header : await this.#headerBefore(offset);
    // The log may have been cut and written anew since the previous load.
    const isPrevious = previous && nextChain(previous.chain, next.headerBytes) === chain;
    return isPrevious ? previous.chain : undefined;
  }

  async #headerBefore(offset: number): Promise<BatchHeader | undefined> {
    try {
      const { bytes } = await this.#log.read(offset - 1, 1, offset);
      const decoded = decodeHeader(bytes);
      return decoded.ok ? decoded.header : undefined;
    } catch (error) {
      // The log begins here, has lost the batch, or was cut meanwhile: the peer compares terms only.
      if (error instanceof LogLogError) return undefined;
      throw error;
    }
  }

  /**
   * None if they are corrupt on this disk, and no other node can restore them now; or if the log was trimmed
   * while this waited for its turn. The core will offer the peer a base.
   */
  async #batchesFrom(offset: number, bytesMax: number): Promise<readonly Batch[]> {
    try {
      return await this.#log.batchesFrom(offset, bytesMax);
    } catch (error) {
      if (!isLoss(error) && !isTooLate(error)) throw error;
      await this.#pause(unreadableRetryMs);
      return [];
    }
  }

  /** Waits until the peer may have more bytes read from the disk. */
  async #awaitTurn(peer: NodeId, bytes: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const turnMs = Math.max(nowMs, this.#nextLoadMs.get(peer) ?? 0);
    this.#nextLoadMs.set(peer, turnMs + (bytes * 1000) / catchUpBytesPerSecondMax);
    if (turnMs > nowMs) await this.#pause(turnMs - nowMs);
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(delayMs, resolve));
  }
}
