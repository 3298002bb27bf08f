/**
 * Rejects appends before they fill the disks. An election and a trim are log writes too: behind a batch that does
 * not fit they would wait forever, and the cluster could not free any space.
 *
 * Each node converts its free space to the offset up to which it can store the log, and reports that to its peers.
 * Unlike a number of free bytes, the offset stays valid between two measurements, however fast clients write.
 */
import { LogLogError } from '../../../proto/errors.js';
import { blockBytes } from '../../disk/disk.js';
import type { DiskRoom } from '../../disk/disk-room.js';
import { neededSpace, reservedBytes } from '../../disk/reserved-space.js';
import type { NodeReport } from '../../peers/peer-messages.js';
import { quorumValue } from '../../raft/quorum.js';
import type { Membership, NodeId } from '../../raft/types.js';
import type { Store } from '../store.js';

/** The file header and the index of a segment, each rounded up to whole blocks. */
const segmentOverheadBytes = 4 * blockBytes;

/** How many bytes of a log fit into this much disk space. */
export function fittingBytes(diskBytes: number, segmentBytesMax: number): number {
  return Math.floor(diskBytes * (segmentBytesMax / (segmentBytesMax + segmentOverheadBytes)));
}

export interface DiskQuotaParts {
  readonly id: NodeId;
  readonly store: Store;
  readonly room: DiskRoom;
  /** The latest report of each connected peer. */
  readonly reports: ReadonlyMap<NodeId, NodeReport>;
  readonly membership: () => Membership;
  /** The logs that share the disk. Each may fill an equal part of the free space until the next measurement. */
  readonly logCount: () => number;
}

export class DiskQuota {
  readonly #parts: DiskQuotaParts;
  /** As last measured; Infinity while it is unknown. */
  freeBytes = Infinity;
  /** The durable offset that `freeBytes` accounts for. */
  measuredOffset = 0;
  #ownLimit = Infinity;
  #measuredAt = 0;
  /** Bytes that were being written during the last measurement. The limit may have counted them twice. */
  #unsyncedBytes = 0;
  #quorumLimit = Infinity;
  /** The last rejection: where the entries ended then, and where the batch would have ended. */
  #rejected: { readonly dataEnd: number; readonly end: number } | null = null;

  constructor(parts: DiskQuotaParts) {
    this.#parts = parts;
  }

  /** The offset up to which this node can store appends; Infinity while it is unknown. */
  get offsetLimit(): number {
    return this.#ownLimit;
  }

  /** The free space that state machines leave for deletions, and for the reserves of all logs. */
  get reserveBytes(): number {
    const { store, logCount } = this.#parts;
    return (logCount() + 2) * reservedBytes(store.files.format.segmentBytesMax);
  }

  /**
   * The free space of a quorum once it has the whole log; Infinity while it is unknown. What a node has not stored yet
   * counts twice, for the log and for the stores of machines.
   */
  get quorumFreeBytes(): number {
    const { id, store, reports, membership } = this.#parts;
    const bytes = quorumValue(membership(), (voter) => {
      const report = voter === id ? this : reports.get(voter);
      if (report === undefined) return -1;
      const { freeBytes = Infinity, measuredOffset = Infinity } = report;
      return Math.max(0, freeBytes - 2 * Math.max(0, store.endOffset - measuredOffset));
    });
    return bytes < 0 ? Infinity : bytes;
  }

  /**
   * Whether the log has grown enough for the last measurement to be misleading. With many logs, each has a small share,
   * and must be measured well before it reaches its limit.
   */
  get isOutdated(): boolean {
    const { store, logCount } = this.#parts;
    const grownBytes = store.durableOffset - this.#measuredAt;
    return grownBytes > Math.max(this.freeBytes, this.reserveBytes) / Math.max(16, 8 * logCount());
  }

  /** Why appends do not fit, for status and metrics; null if they do. */
  get shortage(): string | null {
    const { store, logCount } = this.#parts;
    const { endOffset, tip, files } = store;
    const wanted = this.#rejected?.dataEnd === tip.dataEnd ? this.#rejected.end : 0;
    if (Math.max(endOffset - this.#unsyncedBytes, wanted) > this.#ownLimit)
      return `the disk is full, ${exceptReserve}; ${neededSpace(files.format.segmentBytesMax, logCount())}`;
    return wanted > this.#quorumLimit ? quorumIsFull : null;
  }

  /** Why appends could stop if the nodes that do not vote yet did; undefined if all of them have space. */
  checkVoters(voters: readonly NodeId[]): string | undefined {
    const { store, reports, membership } = this.#parts;
    const full = voters
      .filter((id) => !membership().voters.includes(id))
      .find((id) => (reports.get(id)?.offsetLimit ?? Infinity) < store.endOffset);
    return full === undefined ? undefined : `${full} lacks disk space for the log`;
  }

  /** Returns the error for a batch of this size if a quorum cannot store it. */
  check(bytes: number): LogLogError | undefined {
    const { endOffset, tip, log } = this.#parts.store;
    const end = endOffset + bytes;
    if (end <= this.#quorumLimit) return undefined;
    this.#rejected = { dataEnd: tip.dataEnd, end };
    const remedy =
      log.segments.length > 1
        ? "remove old entries with 'loglog trim', or add disk space"
        : 'add disk space: the log has a single segment, which cannot be trimmed';
    return new LogLogError('RESOURCE_EXHAUSTED', `${quorumIsFull}; ${remedy}`);
  }

  async measure(): Promise<void> {
    const { store, room, logCount } = this.#parts;
    const { segmentBytesMax } = store.files.format;
    const { durableOffset } = store;
    this.#measuredAt = durableOffset;
    this.freeBytes = (await room.freeBytes()) ?? Infinity;
    this.measuredOffset = durableOffset;
    this.#unsyncedBytes = Math.max(0, store.endOffset - durableOffset);
    const usable = this.freeBytes / logCount() - reservedBytes(segmentBytesMax);
    this.#ownLimit = Math.max(0, durableOffset + fittingBytes(usable, segmentBytesMax));
    this.review();
  }

  /** Call when a report has changed. A peer that reports no limit has none. */
  review(): void {
    const { id, reports, membership } = this.#parts;
    const limit = quorumValue(membership(), (voter) => {
      if (voter === id) return this.#ownLimit;
      return reports.has(voter) ? (reports.get(voter)?.offsetLimit ?? Infinity) : -1;
    });
    // Without a connected quorum, disk space is not the reason to give to clients.
    this.#quorumLimit = limit < 0 ? Infinity : limit;
  }
}

const exceptReserve = 'except for the space reserved for elections and trimming';
const quorumIsFull = `the disks needed for a quorum are full, ${exceptReserve}`;
