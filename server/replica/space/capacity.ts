/** Tracks the disk space and trim progress of this node and its peers, which limit what a leader accepts. */
import { DiskRoom } from '../../disk/disk-room.js';
import type { NodeReport } from '../../peers/peer-messages.js';
import type { NodeId } from '../../raft/types.js';
import type { DiskQuotaParts } from './disk-quota.js';
import { DiskQuota } from './disk-quota.js';
import type { TrimPacingParts } from './trim-pacing.js';
import { TrimPacing } from './trim-pacing.js';

export type CapacityParts = Omit<DiskQuotaParts & TrimPacingParts, 'reports' | 'room'>;

/** Enough to keep two full replication messages in flight. */
const shareBytesMin = 2 * 2 ** 20;

export class Capacity {
  readonly quota: DiskQuota;
  readonly pacing: TrimPacing;
  readonly #parts: CapacityParts;
  readonly #reports = new Map<NodeId, NodeReport>();

  constructor(parts: CapacityParts) {
    const { disk, directory } = parts.store.files;
    const room = new DiskRoom(disk, directory, parts.clock);
    this.#parts = parts;
    this.quota = new DiskQuota({ ...parts, room, reports: this.#reports });
    this.pacing = new TrimPacing({ ...parts, reports: this.#reports });
  }

  /** The latest report of each connected peer. */
  get reports(): ReadonlyMap<NodeId, NodeReport> {
    return this.#reports;
  }

  /** This log's part of a memory budget of the node. */
  shareOf(bytes: number): number {
    return Math.max(Math.min(bytes, shareBytesMin), bytes / this.#parts.logCount());
  }

  /** What this node tells its peers. */
  get report(): NodeReport {
    const { offsetLimit, freeBytes, measuredOffset } = this.quota;
    const { firstOffset } = this.#parts.store.log;
    return {
      firstOffset,
      ...(Number.isSafeInteger(offsetLimit) && { offsetLimit }),
      ...(Number.isSafeInteger(freeBytes) && { freeBytes, measuredOffset }),
    };
  }

  /** `report` is null when the peer has disconnected. */
  update(peer: NodeId, report: NodeReport | null): void {
    if (report === null) this.#reports.delete(peer);
    else this.#reports.set(peer, report);
    this.quota.review();
    this.pacing.review();
  }

  async measure(): Promise<void> {
    await this.quota.measure();
    this.pacing.review();
  }
}
