/**
 * Admits commands only while the disks can still hold a snapshot of every machine, and the deletions that would shrink
 * them. Commands that are marked as freeing space are never refused, so a full disk can be emptied from inside the
 * application.
 *
 * A command passes at once while the leader's last answer leaves ample space. Otherwise it waits for a new answer, and
 * then passes, waits for space that is being reclaimed, or is refused. During a snapshot, commands also wait so that
 * they take at most a third of the log's throughput. While a disk is getting full and reclaiming is late, because of a
 * delayed trim or an interrupted snapshot, they pass at a low fixed rate. All commands keep their order.
 */
import type { Clock } from '../../common/clock.js';
import { formatSize } from '../../common/wording.js';
import type { ReportStateReply } from '../../proto/space.js';
import { isGettingFull, snapshotReserveBytes } from '../../proto/space.js';
import { NoSpace } from '../failures.js';
import type { SnapshotSchedule } from '../snapshots/snapshot-schedule.js';
import type { Snapshots } from '../snapshots/snapshots.js';
import type { StateStore } from '../store/state-store.js';

/** A byte of a command takes one in the log, one in the store, and one in the next snapshot. */
const costPerByte = 3;

/** A replica spends this part of the spare space before it asks again, because others spend it too. */
const creditShare = 1 / 8;

/** A replica knows only its own commands in flight, and assumes that this many replicas have as much. */
const writersAssumed = 3;

/** An older answer is refreshed in the background, because other programs use the disk too. */
const answerAgeMsMax = 1000;

const reclaimWaitMsMax = 10_000;
const reclaimPollMs = 50;
const pacingWaitMsMax = 2000;
const pacingPollMs = 2;

/** The rate of a replica while reclaiming is late: 1 MiB/s. */
const slowBytesPerMs = 2 ** 20 / 1000;

/** So much of that rate may be used at once. */
const slowBurstMs = 100;

/** Beyond this many waiting commands, further ones are refused if space is short, and otherwise end the oldest wait. */
const waitingMax = 65_536;

/** The machines of one process whose logs share the disks. */
export type Neighbors = Set<SnapshotSchedule>;

/** The leader of a log adds up the states in that log itself. */
export function bytesInOtherLogs(neighbors: Neighbors, logId: string): number {
  return [...neighbors].reduce(
    (sum, each) => sum + (each.logId === logId ? 0 : each.stateBytes),
    0,
  );
}

/**
 * Lets a command that completes earlier work pass after the others are refused. It may use the space that is kept for
 * garbage, because the work has to produce some before a snapshot is due.
 */
export interface Allowance {
  /** The part of the reserve that it may use too. Below one half, a snapshot still fits. */
  readonly reserveShare: number;
  /** The size of later commands that must still fit afterwards. */
  readonly expectedBytes: number;
}

/** A command that could not pass at once. */
export interface Applicant {
  /** 0 for a command that frees space. */
  readonly bytes: number;
  readonly allowance?: Allowance | undefined;
  /** True once its caller has given up. */
  readonly isWithdrawn: () => boolean;
  readonly pass: () => void;
  readonly refuse: (error: NoSpace) => void;
}

interface Waiting extends Applicant {
  readonly sinceMs: number;
}

export interface AdmissionParts {
  readonly clock: Clock;
  readonly store: StateStore<unknown>;
  readonly snapshots: Snapshots<unknown>;
  readonly neighbors: Neighbors;
  /** How a user makes this state smaller. */
  readonly remedy: string;
  /** Aborted when the machine is closed, which withdraws its commands. */
  readonly signal: AbortSignal;
}

export class Admission {
  readonly #parts: AdmissionParts;
  /** The waiting commands are those from `#first` on. `shift` would copy a long array each time. */
  #queue: Waiting[] = [];
  #first = 0;
  #isDraining = false;
  /** Admitted, and not yet applied or given up. */
  #inFlightBytes = 0;
  /** The bytes that may pass before the next answer, and before that answer is requested. */
  #credit = { bytes: 0, refreshInBytes: 0, atMs: -Infinity };
  #isRefreshing = false;
  /** When the commands that have passed at the low rate will have been paid for. */
  #slowUntilMs = -Infinity;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
  }

  /**
   * Whether a command may be sent at once; otherwise call `enqueue`. `bytes` is 0 if it frees space. Call `release` when
   * an admitted command has been applied or given up.
   */
  admits(bytes: number, allowance?: Allowance): boolean {
    if (this.#queue.length > 0 || this.#exceedsCredit(bytes, allowance) || this.#isPaced(bytes))
      return false;
    this.#charge(bytes);
    return true;
  }

  enqueue(applicant: Applicant): void {
    const oldest = this.#queue[this.#first];
    if (oldest !== undefined && this.#queue.length - this.#first >= waitingMax) {
      if (this.#isShort(oldest.bytes, oldest.allowance))
        return applicant.refuse(new NoSpace(`${waitingMax} commands are waiting for disk space`));
      this.#dequeue(oldest, false);
    }
    this.#queue.push({ ...applicant, sinceMs: this.#parts.clock.monotonicMs() });
    if (!this.#isDraining) void this.#drain();
  }

  release(bytes: number): void {
    this.#inFlightBytes -= bytes;
  }

  /** Resolves when the commands that are waiting now have passed or been refused. Undefined if there are none. */
  drained(): Promise<void> | undefined {
    if (this.#queue.length === 0) return undefined;
    return new Promise((pass, refuse) =>
      this.enqueue({ bytes: 0, isWithdrawn: () => false, pass, refuse }),
    );
  }

  /** The error of a command of this size, if space is too short for it now. */
  shortageFor(bytes: number): NoSpace | undefined {
    return this.#isShort(bytes) ? this.#refusal() : undefined;
  }

  /** Asks the leader for the free space, and grants a new credit. Never rejects. */
  async refresh(): Promise<void> {
    const { snapshots, neighbors, clock } = this.#parts;
    this.#isRefreshing = true;
    await snapshots.reports.refresh();
    this.#isRefreshing = false;
    const bytes = (Math.max(0, this.#spareBytes) * creditShare) / costPerByte / neighbors.size;
    // A new leader does not know the free space of its followers yet, so an answer without it is not relied on for long.
    const { reserveBytes = Infinity } = snapshots.reports.latest ?? {};
    const refreshInBytes = bytes === Infinity ? creditShare * reserveBytes : bytes / 2;
    this.#credit = { bytes, refreshInBytes, atMs: clock.monotonicMs() };
  }

  #charge(bytes: number): void {
    if (bytes === 0) return;
    const credit = this.#credit;
    credit.bytes = Math.max(0, credit.bytes - bytes);
    credit.refreshInBytes -= bytes;
    this.#inFlightBytes += bytes;
    const nowMs = this.#parts.clock.monotonicMs();
    this.#slowUntilMs = this.#isSlow
      ? Math.max(nowMs, this.#slowUntilMs) + bytes / slowBytesPerMs
      : -Infinity;
    const isOld = nowMs - credit.atMs > answerAgeMsMax;
    if ((isOld || credit.refreshInBytes < 0) && !this.#isRefreshing) void this.refresh();
  }

  async #drain(): Promise<void> {
    const { clock, signal } = this.#parts;
    this.#isDraining = true;
    let isFresh = false;
    for (let next = this.#queue[this.#first]; next; next = this.#queue[this.#first]) {
      const isMoot = (): boolean => signal.aborted || next.isWithdrawn();
      if (this.#exceedsCredit(next.bytes, next.allowance) && !isFresh && !isMoot())
        await this.#refreshFor(next);
      // A full queue may have let it pass meanwhile.
      if (next !== this.#queue[this.#first]) continue;
      const waitedMs = clock.monotonicMs() - next.sinceMs;
      const isShort = this.#isShort(next.bytes, next.allowance);
      const waits = isShort
        ? waitedMs < reclaimWaitMsMax && this.#isReclaiming
        : waitedMs < pacingWaitMsMax && this.#isPaced(next.bytes);
      if (waits && !isMoot()) {
        const pollMs = isShort ? reclaimPollMs : pacingPollMs;
        await new Promise<void>((resolve) => clock.after(pollMs, resolve));
        isFresh = false;
        continue;
      }
      // One answer refuses all commands that are waiting, but lets only its credit pass.
      if (!isMoot()) isFresh = isShort;
      this.#dequeue(next, isShort);
    }
    this.#isDraining = false;
  }

  /** The snapshots that could make space are not due before the stores have written their changes. */
  async #refreshFor({ bytes, allowance }: Waiting): Promise<void> {
    await this.refresh();
    const unwritten = [...this.#parts.neighbors].filter((each) => each.unwrittenBytes > 0);
    if (unwritten.length === 0 || !this.#isShort(bytes, allowance)) return;
    await Promise.all(unwritten.map((each) => each.measure()));
    await this.refresh();
  }

  #dequeue(first: Waiting, isRefused: boolean): void {
    this.#first += 1;
    if (2 * this.#first >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#first);
      this.#first = 0;
    }
    if (first.isWithdrawn()) return;
    if (isRefused) return first.refuse(this.#refusal());
    this.#charge(first.bytes);
    first.pass();
  }

  #exceedsCredit(bytes: number, allowance: Allowance | undefined): boolean {
    return bytes + (allowance?.expectedBytes ?? 0) > this.#credit.bytes;
  }

  #isShort(bytes: number, allowance?: Allowance): boolean {
    const spareBytes =
      this.#spareBytes + (allowance === undefined ? 0 : this.#allowedBytes(allowance));
    return bytes > 0 && costPerByte * bytes > spareBytes;
  }

  /** What an allowance adds to the spare space, or takes from it. */
  #allowedBytes({ reserveShare, expectedBytes }: Allowance): number {
    const { stateBytes, reports } = this.#parts.snapshots;
    const { reclaims = false, reserveBytes = 0 } = reports.latest ?? {};
    const garbageBytes = reclaims ? snapshotReserveBytes(stateBytes) - stateBytes : 0;
    return garbageBytes + reserveShare * reserveBytes - costPerByte * expectedBytes;
  }

  /** The free space that commands may still take; Infinity if the leader does not tell. */
  get #spareBytes(): number {
    const { snapshots, store, neighbors } = this.#parts;
    const report = snapshots.reports.latest;
    if (report?.freeBytes === undefined) return Infinity;
    const spentBytes = 2 * Math.max(0, store.applied - report.end);
    const pendingBytes = costPerByte * writersAssumed * this.#inFlightBytes;
    // What a store has yet to write is missing from both the used space and the size of its state.
    const unwrittenBytes = [...neighbors].reduce((sum, each) => sum + each.unwrittenBytes, 0);
    const dueBytes = unwrittenBytes + (report.reclaims ? snapshotReserveBytes(unwrittenBytes) : 0);
    return report.freeBytes - this.#neededBytes(report) - spentBytes - pendingBytes - dueBytes;
  }

  #neededBytes({ reclaims, reserveBytes, otherStateBytes = 0 }: ReportStateReply): number {
    const { snapshots, neighbors } = this.#parts;
    if (!reclaims) return reserveBytes;
    const own = snapshots.stateBytes;
    const inOtherLogs = bytesInOtherLogs(neighbors, snapshots.schedule.logId);
    const inProcess = [...neighbors].reduce((sum, each) => sum + each.stateBytes, 0);
    // The leader knows every machine of this log, but those in this process may have grown since.
    const stateBytes = Math.max(inProcess, own + otherStateBytes + inOtherLogs);
    const writtenBytes = Math.min(own, snapshots.progress?.bytes ?? 0);
    return reserveBytes + snapshotReserveBytes(stateBytes) - writtenBytes;
  }

  /** Whether more space may be spare in a moment. */
  get #isReclaiming(): boolean {
    const { snapshots, neighbors } = this.#parts;
    const report = snapshots.reports.latest;
    const isSnapshotting = [...neighbors].some((each) => each.isFreeingSpace);
    return this.#inFlightBytes > 0 || report?.isTrimming === true || isSnapshotting;
  }

  get #isSlow(): boolean {
    const { snapshots, store } = this.#parts;
    const report = snapshots.reports.latest;
    if (report?.isTrimLate === true) return true;
    const logBytes = store.applied - snapshots.policy.last.offset;
    const isShort = isGettingFull(report?.freeBytes ?? Infinity, logBytes);
    return isShort && report?.snapshotFrees === true && snapshots.isInterrupted;
  }

  /** Commands that outrun a snapshot are garbage that the disk must hold beside it. */
  #isPaced(bytes: number): boolean {
    const { snapshots, store, clock } = this.#parts;
    if (bytes > 0 && this.#isSlow && this.#slowUntilMs - clock.monotonicMs() > slowBurstMs)
      return true;
    const report = snapshots.reports.latest;
    const progress = bytes > 0 && report?.snapshotFrees === true ? snapshots.progress : undefined;
    if (progress === undefined) return false;
    const commandBytes = store.applied - progress.offset - progress.bytes + this.#inFlightBytes;
    return commandBytes > snapshots.policy.bytesMin(report) / 4 + progress.bytes / 2;
  }

  #refusal(): NoSpace {
    const report = this.#parts.snapshots.reports.latest;
    const { freeBytes = 0, heldBy } = report ?? {};
    const needed = formatSize(report === undefined ? 0 : this.#neededBytes(report));
    return new NoSpace(
      `not enough disk space: ${formatSize(freeBytes)} is free, of which ${needed} is reserved for reclaiming; ` +
        `${this.#parts.remedy}, or add disk space${heldBy === undefined ? '' : `; note that ${heldBy}`}`,
    );
  }
}
