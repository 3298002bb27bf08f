/**
 * Nodes as donors for each other: a node asks its peers, one after the other, for batches that its
 * disk has lost, and gives them what it can verify of its own log.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { Batch } from '../../proto/batch.js';
import { batchEnd, decodeBatch, decodeHeader, hasDigest } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import type { Disk } from '../disk/disk.js';
import { positionOf, segmentsIn } from '../log/segment.js';
import { listSegments, openWindow } from '../log/segment-files.js';
import type { SegmentWindow } from '../log/segment-files.js';
import type { PeerLinks } from '../peers/peer-links.js';
import type { Item, PeerMessage } from '../peers/peer-messages.js';
import type { NodeId } from '../raft/types.js';
import type { Donor } from './proof.js';

/** A peer that has not sent its reply by then counts as unreachable. */
const replyMsMax = 2000;

/** How often a late reply is checked while it may be in transit. */
const transitCheckMs = 250;

/** Limits the batches in one reply. A single larger batch is still sent. */
const replyBytesMax = 2 ** 20;

interface PendingRequest {
  readonly peer: NodeId;
  timer: Timer;
  resolve(batches: readonly Batch[]): void;
  reject(error: LogLogError): void;
}

type RepairRequest = Extract<PeerMessage, { type: 'repairRequest' }>;
type RepairReply = Extract<PeerMessage, { type: 'repairReply' }>;

export interface PeerDonorsOptions {
  readonly peers: () => readonly NodeId[];
  readonly clock: Clock;
  readonly links: Pick<PeerLinks, 'send' | 'isInTransit'>;
  readonly disk: Disk;
  readonly dataDirectory: string;
}

export class PeerDonors implements Donor {
  readonly #options: PeerDonorsOptions;
  readonly #linked = new Set<NodeId>();
  readonly #pending = new Map<number, PendingRequest>();
  /** Peers whose request is being answered. */
  readonly #answering = new Set<NodeId>();
  /** Until the log is open, nobody can tell which batches it had. */
  #mayHold: (offset: number) => Promise<boolean> = () => Promise.resolve(true);
  #lastId = 0;
  #isStopped = false;

  constructor(options: PeerDonorsOptions) {
    this.#options = options;
  }

  /** The log is open, and tells whether one of its batches may begin at an offset. */
  logOpened(mayHold: (offset: number) => Promise<boolean>): void {
    this.#mayHold = mayHold;
  }

  /** Rejects with DATA_CORRUPT, with UNAVAILABLE if the peer does not answer, or SHUTTING_DOWN. */
  async batchesFrom(
    source: number,
    offset: number,
    bytesMax: number,
  ): Promise<readonly Batch[] | undefined> {
    if (this.#isStopped) throw shuttingDown();
    const { clock, links } = this.#options;
    const peer = this.#sources[source];
    if (peer === undefined) return undefined;
    if (!this.#linked.has(peer)) throw new LogLogError('UNAVAILABLE', `no connection to ${peer}`);
    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      const dueMs = clock.monotonicMs() + replyMsMax;
      const expire = (): void => {
        if (links.isInTransit(peer, dueMs)) {
          request.timer = clock.after(transitCheckMs, expire);
          return;
        }
        this.#pending.delete(id);
        reject(new LogLogError('UNAVAILABLE', `no reply from ${peer} within ${replyMsMax} ms`));
      };
      const request = { peer, timer: clock.after(replyMsMax, expire), resolve, reject };
      this.#pending.set(id, request);
      links.send(peer, {
        type: 'repairRequest',
        term: 0,
        id,
        offset,
        bytesMax: Math.min(bytesMax, replyBytesMax),
      });
    });
  }

  /**
   * The members, and whoever else is connected. While its log cannot be read, a node may only know
   * members that have left long ago. Others know this node, and connect to it.
   */
  get #sources(): readonly NodeId[] {
    return [...new Set([...this.#options.peers(), ...this.#linked])];
  }

  linkChanged(peer: NodeId, isUp: boolean): void {
    if (isUp) this.#linked.add(peer);
    else this.#linked.delete(peer);
  }

  /** Answers a peer. A second request of the same peer is dropped, since it waits for the first. */
  async answer(from: NodeId, { id, offset, bytesMax }: RepairRequest): Promise<void> {
    if (this.#answering.has(from)) return;
    this.#answering.add(from);
    const { disk, dataDirectory, links } = this.#options;
    let items: readonly Item[] = [];
    let lost = true;
    try {
      const limit = Math.min(bytesMax, replyBytesMax);
      items = await readBatches(disk, dataDirectory, offset, limit);
      // "I never had it" lets the other node cut off its log there. A node that may have lost the
      // batch must not say so: together the two may be the majority that had committed it.
      lost = items.length === 0 && (await this.#mayHold(offset));
    } catch {
      // What this node cannot read it may have had.
    }
    this.#answering.delete(from);
    links.send(from, { type: 'repairReply', term: 0, id, items, lost });
  }

  /** Throws INVALID_ARGUMENT if an item is not a whole batch. */
  replied(from: NodeId, { id, items, lost }: RepairReply): void {
    const request = this.#pending.get(id);
    if (request?.peer !== from) return;
    const batches = items.map(batchOf);
    this.#pending.delete(id);
    request.timer.cancel();
    if (lost) request.reject(new LogLogError('DATA_CORRUPT', `${from} may have lost it too`));
    else request.resolve(batches);
  }

  stop(): void {
    this.#isStopped = true;
    for (const request of this.#pending.values()) {
      request.timer.cancel();
      request.reject(shuttingDown());
    }
    this.#pending.clear();
  }
}

/**
 * Intact batches of one segment from the one that begins at `offset` on: at most `bytesMax` bytes
 * if there are several, and none if no intact batch begins there. The receiver proves that they
 * belong to its log. Reads the files directly, so a log that is itself being repaired still gives
 * what it has, and two nodes never wait for each other's repair. Throws DiskError, and DATA_CORRUPT
 * if the segment is removed meanwhile.
 */
export async function readBatches(
  disk: Disk,
  dataDirectory: string,
  offset: number,
  bytesMax: number,
): Promise<Batch[]> {
  const directory = segmentsIn(dataDirectory);
  const bases = await listSegments(disk, directory);
  const baseOffset = bases.findLast((base) => base <= offset);
  if (baseOffset === undefined) return [];
  const { file, window } = await openWindow(disk, directory, baseOffset);
  try {
    const batches: Batch[] = [];
    for (let at = offset; ;) {
      const batch = await batchAt(window, at);
      if (batch === undefined) return batches;
      at = batchEnd(batch.header);
      if (batches.length > 0 && at - offset > bytesMax) return batches;
      batches.push(batch);
    }
  } finally {
    await file.close();
  }
}

async function batchAt(window: SegmentWindow, offset: number): Promise<Batch | undefined> {
  const position = positionOf(window.baseOffset, offset);
  const decoded = decodeHeader(await window.bytesAt(position, headerBytes));
  if (!decoded.ok || decoded.header.offset !== offset) return undefined;
  const { bodyBytes } = decoded.header;
  const batch = decodeBatch(await window.bytesAt(position, headerBytes + bodyBytes));
  return batch.ok && hasDigest(batch.batch) ? batch.batch : undefined;
}

function batchOf({ headerBytes: header, body }: Item): Batch {
  if (body === undefined) throw malformed('a batch has no body');
  const decoded = decodeBatch(Buffer.concat([header, body]));
  if (!decoded.ok) throw malformed(decoded.reason);
  return decoded.batch;
}

function malformed(reason: string): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', `invalid repair reply from a peer: ${reason}`);
}

function shuttingDown(): LogLogError {
  return new LogLogError('SHUTTING_DOWN', 'the node is shutting down');
}
