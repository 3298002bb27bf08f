/** The leader's account of the log's bytes: how many are live, how many are reclaimable, and what holds those back. */
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { formatSize } from '../../../common/wording.js';
import { quotedCommand } from '../../../common/shell-commands.js';
import type { SpaceStatus } from '../../../proto/space.js';
import { snapshotReserveBytes } from '../../../proto/space.js';
import { isSpareLow } from '../../../proto/space-checks.js';
import type { Store } from '../store.js';
import type { DiskQuota } from './disk-quota.js';
import type { HistoryPolicy } from './history-policy.js';
import { consumerAdvice, logFlags, retirementAdvice } from './hold-advice.js';
import type { MachineSizes } from './machine-sizes.js';
import type { Hold, Reclaimer } from './reclaimer.js';

/** A snapshot in progress exceeds the usual garbage for a moment. */
const heldMsMin = 30_000;

/** A machine that has just been written to leaves this much garbage without a snapshot, however small the segments are. */
const recentGarbageBytes = 2 ** 20;

/** Spare space dips during a snapshot, so it must be low for this long before a warning, and ample before the next. */
const lowMsMin = 60_000;

/** The replicas of an idle log do not report that its neighbors have shrunk. */
const neighborAgeMsMax = 600_000;

const command = "run 'loglog reclaim' or call client.reclaim()";

export interface SpaceUsageParts {
  /** Undefined for the default log. */
  readonly name: string | undefined;
  readonly policy: HistoryPolicy;
  readonly clock: Clock;
  readonly store: Store;
  readonly quota: DiskQuota;
  readonly reclaimer: Reclaimer;
  readonly sizes: MachineSizes;
  readonly isLeading: () => boolean;
  readonly logger: Logger;
}

export class SpaceUsage {
  readonly #parts: SpaceUsageParts;
  /** Since when the held garbage has exceeded its usual bound without a snapshot of the machine that holds it. */
  #excessSinceMs: number | undefined;
  /** `#snapshotOffset` at the last tick. */
  #lastSnapshotOffset: number | undefined;
  #hasWarned = false;
  /** The offset of the first hold when a replica first reported to this process; undefined before that. */
  #initialHoldOffset: number | undefined;
  /** The states in other logs on the same disks, as last reported. */
  #neighbors = { bytes: 0, atMs: 0 };
  /** Whether spare space counts as low, and when a measurement last agreed. */
  #spare: { isLow: boolean; confirmedMs: number };

  constructor(parts: SpaceUsageParts) {
    this.#parts = parts;
    this.#spare = { isLow: false, confirmedMs: parts.clock.monotonicMs() };
  }

  noteState(cursor: string, bytes: number, neighborBytes: number): void {
    const { store, clock, sizes } = this.#parts;
    if (!store.tip.cursors.has(cursor)) return;
    sizes.note({ cursor, bytes });
    if (this.#initialHoldOffset === undefined) this.#warnIfLongHeld(cursor);
    this.#initialHoldOffset ??= this.#hold?.offset ?? 0;
    if (neighborBytes > 0) this.#neighbors = { bytes: neighborBytes, atMs: clock.monotonicMs() };
  }

  /** Undefined on a follower, and in a log without machines. */
  get status(): SpaceStatus | undefined {
    const { policy, quota, reclaimer, isLeading, clock } = this.#parts;
    if (!isLeading() || !reclaimer.hasMachines) return undefined;
    const reclaims = policy.mode === 'reclaim';
    const { stateBytes, ...bytes } = this.#bytes;
    const snapshotBytes = snapshotReserveBytes(stateBytes + this.#neighborBytes);
    const neededBytes = quota.reserveBytes + (reclaims ? snapshotBytes : 0);
    const spareBytes = Math.max(0, quota.quorumFreeBytes - neededBytes);
    const isHeld =
      policy.mode === 'undecided'
        ? stateBytes > 0 || this.#excessSinceMs !== undefined
        : clock.monotonicMs() - (this.#excessSinceMs ?? Infinity) >= heldMsMin;
    const heldBy = isHeld ? this.#holdReason : undefined;
    return {
      reclaims,
      ...bytes,
      ...(Number.isSafeInteger(spareBytes) && { spareBytes }),
      ...(heldBy !== undefined && { heldBy }),
    };
  }

  /** Like `status.heldBy`, but undefined if the operator has chosen to keep the history. */
  get unwantedHold(): string | undefined {
    return this.#parts.policy.mode === 'keep' ? undefined : this.status?.heldBy;
  }

  /** Describes the policy if it keeps everything, and otherwise the hold. */
  heldBy(hold: Hold | undefined): string | undefined {
    const { policy, name } = this.#parts;
    if (policy.mode === 'keep')
      return `the cluster keeps its whole history; to reclaim it, remove keepHistory (--keep-history) from every node, then ${command}`;
    if (policy.mode === 'undecided')
      return `reclaiming is off, because the data predates LogLog 0.4.0; to remove the superseded entries of streams and state machines, ${command}; to keep them, set keepHistory (--keep-history)`;
    return hold && policy.mode === 'reclaim' ? describe(hold, name) : undefined;
  }

  /** Called every second. */
  tick(): void {
    const { clock, reclaimer, isLeading } = this.#parts;
    this.#warnIfSpareIsLow();
    if (!isLeading() || !reclaimer.hasMachines) return void (this.#excessSinceMs = undefined);
    // Working machines take turns at holding a busy log, so its garbage may never fall below the bound.
    const snapshotOffset = this.#snapshotOffset;
    if (snapshotOffset !== this.#lastSnapshotOffset) this.#excessSinceMs = undefined;
    this.#lastSnapshotOffset = snapshotOffset;
    if (this.#excess() <= 1) this.#excessSinceMs = undefined;
    else this.#excessSinceMs ??= clock.monotonicMs();
    this.#warn(this.unwantedHold);
  }

  /** The warning in `tick` comes too late for a process that runs for a moment. Call it before the node stops. */
  warnIfHeld(): void {
    const { policy, reclaimer, isLeading } = this.#parts;
    if (!isLeading() || !reclaimer.hasMachines || policy.mode === 'keep') return;
    // A machine that became the first hold during this run may have been closed before its turn.
    if ((this.#snapshotOffset ?? 0) > (this.#initialHoldOffset ?? Infinity)) return;
    if (this.#excess(recentGarbageBytes) > 1 && !reclaimer.isTrimming) this.#warn(this.#holdReason);
  }

  /** A process may also exit without stopping its node. The other machine may still open, so this needs more garbage. */
  #warnIfLongHeld(reporter: string): void {
    const hold = this.#hold;
    const isOther = (hold?.type === 'machine' || hold?.type === 'cursor') && hold.name !== reporter;
    if (isOther && this.#excess(recentGarbageBytes) > 2) this.#warn(this.#holdReason);
  }

  #warn(reason: string | undefined): void {
    if (reason !== undefined && !this.#hasWarned) {
      const reclaimable = formatSize(this.#bytes.reclaimableBytes);
      this.#parts.logger.warn({ reclaimable, reason }, 'disk space is not being reclaimed');
    }
    this.#hasWarned = reason !== undefined;
  }

  /** The held garbage, as a multiple of its usual bound, in which a segment counts as at least `segmentBytesMin`. */
  #excess(segmentBytesMin = 0): number {
    const { reclaimableBytes, stateBytes } = this.#bytes;
    const { segmentBytesMax } = this.#parts.store.files.format;
    const heldBytes = reclaimableBytes - this.#releasedBytes;
    return heldBytes / (2 * (stateBytes + Math.max(segmentBytesMax, segmentBytesMin)));
  }

  /** The size of the segments before the first hold, which only wait for the scan or a trim. */
  get #releasedBytes(): number {
    const { firstOffset, segments } = this.#parts.store.log;
    const heldOffset = this.#hold?.offset ?? firstOffset;
    return (segments.findLast((start) => start <= heldOffset) ?? firstOffset) - firstOffset;
  }

  /** The first hold; undefined while reclaiming is off. */
  get #hold(): Hold | undefined {
    const { policy, reclaimer } = this.#parts;
    return policy.mode === 'reclaim' ? reclaimer.holds[0] : undefined;
  }

  /** The offset of the first hold, if that is the snapshot of a machine. */
  get #snapshotOffset(): number | undefined {
    const hold = this.#hold;
    return hold?.type === 'machine' ? hold.offset : undefined;
  }

  get #holdReason(): string | undefined {
    return this.heldBy(this.#hold);
  }

  #warnIfSpareIsLow(): void {
    const { clock, logger } = this.#parts;
    const { spareBytes, liveBytes = 0 } = this.status ?? {};
    const isLow = isSpareLow(spareBytes, liveBytes + this.#neighborBytes);
    const nowMs = clock.monotonicMs();
    const isChange = isLow !== this.#spare.isLow;
    if (isChange && nowMs - this.#spare.confirmedMs < lowMsMin) return;
    this.#spare = { isLow, confirmedMs: nowMs };
    if (!isChange || !isLow) return;
    logger.warn(
      { spare: formatSize(spareBytes ?? 0), live: formatSize(liveBytes) },
      'spare disk space is low; delete or trim streams, or add disk space',
    );
  }

  get #neighborBytes(): number {
    const { bytes, atMs } = this.#neighbors;
    return this.#parts.clock.monotonicMs() - atMs < neighborAgeMsMax ? bytes : 0;
  }

  get #logBytes(): number {
    const { log } = this.#parts.store;
    return log.endOffset - log.firstOffset;
  }

  get #bytes(): Record<'logBytes' | 'liveBytes' | 'reclaimableBytes' | 'stateBytes', number> {
    const logBytes = this.#logBytes;
    const stateBytes = this.#parts.sizes.totalBytes;
    const reclaimableBytes = Math.max(0, logBytes - stateBytes);
    return { logBytes, liveBytes: stateBytes, reclaimableBytes, stateBytes };
  }
}

function describe(hold: Hold, log: string | undefined): string {
  const { offset } = hold;
  switch (hold.type) {
    case 'cursor':
      return `cursor ${JSON.stringify(hold.name)} at offset ${offset} holds the log; ${consumerAdvice(hold.name, 'end', log)}; if the consumer will never run again, run ${quotedCommand('cursors remove', [hold.name], logFlags(log))}`;
    case 'machine':
      return `cursor ${JSON.stringify(hold.name)} at offset ${offset} holds the log until its state machine writes a snapshot; run a replica that may append, and make sure that the disk can hold a snapshot; ${retirementAdvice(hold.name)}`;
    case 'archive':
      return `the archive ends at offset ${offset}, and holds the rest of the log; fix the problem that 'loglog status' reports for it`;
  }
}
