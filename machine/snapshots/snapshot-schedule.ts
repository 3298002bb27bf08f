/**
 * Starts the automatic snapshots of one replica. snapshot-policy.ts says when one is due; it is then started unless
 *
 * - another is in progress, or earlier attempts call for a backoff,
 * - the replica is not verified (provenance.ts),
 * - it does not fit on the disks, or
 * - it does not fit beside the snapshots of other logs that go first.
 *
 * Any obstacle that does not pass automatically is reported once.
 */
import type { Deferred } from '../../common/call-scope.js';
import { deferred, untilAborted } from '../../common/call-scope.js';
import type { Clock, RandomSource, Timer } from '../../common/clock.js';
import { formatElapsed, formatSize } from '../../common/wording.js';
import { LogLogError } from '../../proto/errors.js';
import { snapshotFits } from '../../proto/space.js';
import { NoSpace } from '../failures.js';
import type { Provenance } from '../provenance.js';
import type { PolicyInputs, SnapshotPolicy } from './snapshot-policy.js';
import type { SpaceReports } from '../space/space-reports.js';
import { KeyValueStore } from '../store/key-value-store.js';
import type { StateStore } from '../store/state-store.js';

/** Unless disk space depends on the snapshot, replicas wait a random time, so that most need not append a `begin`. */
export const delayMsMax = 2000;

/** The pause after a `begin` could not be appended. */
const failedPauseMs = 5000;

/** The pause after a snapshot would not have fit on the disk. */
const unfitPauseMs = 1000;

/** A trim in progress has this long to make space for a snapshot before that is reported. */
const trimGraceMs = 5000;

/**
 * Rather than being refused for disk space, commands wait for a snapshot that is due within the first time, and for
 * its trim during the second. The leader of their own log does not know about the trims of other logs.
 */
const imminentMs = 3000;
const trimMs = 1000;

/** A long wait is divided, because the wall clock and the retention age may change. */
const reviewMsMax = 3_600_000;

/** The snapshots in the log, as this replica has read and written them (snapshots.ts). */
export interface SnapshotActivity {
  readonly policy: SnapshotPolicy;
  readonly reports: SpaceReports;
  readonly stateBytes: number;
  /** The snapshot that is arriving; undefined if its author has fallen silent. */
  readonly progress: { readonly bytes: number } | undefined;
  /** When a piece of an incomplete snapshot last arrived. */
  readonly heardMs: number | undefined;
  /** How much longer the snapshot in progress may be silent before another takes over. */
  readonly busyMs: number;
  /** Whether this replica is appending pieces, or waiting for its `begin` to arrive. */
  readonly isAuthoring: boolean;
  /** Whether this replica is anywhere between appending `begin` and saving the cursor. */
  readonly isWorking: boolean;
  begin(): Promise<void>;
}

export interface ScheduleParts {
  readonly logId: string;
  readonly name: string;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly store: StateStore<unknown>;
  readonly provenance: Provenance;
  readonly activity: SnapshotActivity;
  /** The states of the machines in other logs that share the disks. */
  readonly neighborBytes?: () => number;
  /** The machines of this process whose logs share the disks. */
  readonly neighbors?: Iterable<SnapshotSchedule>;
  /** Aborted when the machine is closed. */
  readonly signal: AbortSignal;
  readonly onFailed: (error: unknown) => void;
}

export class SnapshotSchedule {
  /** Where the log ended when this replica last caught up; undefined before that, and during a rebuild. */
  end: number | undefined;
  /** The cursor was trimmed, removed or moved: a new replica or a backup may lack the state until the next snapshot. */
  isLost = false;
  readonly #parts: ScheduleParts;
  #isBeginning = false;
  /** See `demand`. */
  #demandedOffset = 0;
  #pausedUntilMs = -Infinity;
  #completedMs = -Infinity;
  /** Since when a caller has been waiting for a snapshot (snapshot-completion.ts). */
  #hurriedSinceMs: number | undefined;
  /** Ends the random delay before a `begin`. */
  #delay: Deferred<void> | undefined;
  #review: { readonly timer: Timer; readonly atMs: number } | undefined;
  #hasExplainedDoubt = false;
  #hasExplainedBackoff = false;
  /** Set from when a due snapshot does not fit on the disks until one is complete. */
  #unfit: { readonly sinceMs: number; isExplained: boolean } | undefined;

  constructor(parts: ScheduleParts) {
    this.#parts = parts;
  }

  get logId(): string {
    return this.#parts.logId;
  }

  get stateBytes(): number {
    return this.#parts.activity.stateBytes;
  }

  /** The growth of the state that `stateBytes` does not include yet. */
  get unwrittenBytes(): number {
    const { store } = this.#parts;
    return store instanceof KeyValueStore ? store.unwrittenBytes : 0;
  }

  get applied(): number {
    return this.#parts.store.applied;
  }

  /** Where the last complete snapshot begins. */
  get lastOffset(): number {
    return this.#parts.activity.policy.last.offset;
  }

  /** Whether an erasure waits for a snapshot, here or at the leader. */
  get isDemanded(): boolean {
    const { snapshotFrom = 0 } = this.#parts.activity.reports.latest ?? {};
    return this.lastOffset < Math.max(snapshotFrom, this.#demandedOffset);
  }

  /** Makes a snapshot due until one is complete, unless the last begins at or after this offset. */
  demand(offset: number): void {
    this.#demandedOffset = offset;
    this.beginIfDue();
  }

  /** An estimate of the pieces that earlier attempts have left in the log since. */
  get abandonedBytes(): number {
    const { policy, stateBytes, progress } = this.#parts.activity;
    const bytes = (policy.last.attempts?.copies ?? 0) * stateBytes;
    return Math.max(0, bytes - (progress?.bytes ?? 0));
  }

  /** Whether a snapshot that lets the log shrink is about to begin, is being written, or has just been completed. */
  get isFreeingSpace(): boolean {
    const { activity, provenance, clock } = this.#parts;
    const report = activity.reports.latest;
    if (report?.snapshotFrees !== true) return false;
    if (!this.#isIdle || clock.monotonicMs() - this.#completedMs < trimMs) return true;
    const isImminent = this.#dueInMs <= imminentMs && this.#backoffMs === 0;
    return provenance.isVerified && isImminent && snapshotFits(this.stateBytes, report);
  }

  /** False if no snapshot can be due, however small the state turns out to be after `measure`. */
  get mayHaveWork(): boolean {
    return this.#hasWork(0);
  }

  /** Whether this replica is writing a snapshot, or a new answer of the leader may make one due. */
  get hasWork(): boolean {
    return this.#hasWork(this.#parts.store.bytes);
  }

  /** A store on disk counts a deletion only when it has written it. The applier reports a failure. */
  measure(): Promise<void> {
    return this.#parts.store.flush().catch(() => undefined);
  }

  async isOverdue(): Promise<boolean> {
    const { policy } = this.#parts.activity;
    if (this.end === undefined) return false;
    if (!policy.isOverdue({ ...this.#inputs, stateBytes: 0 })) return false;
    await this.measure();
    return policy.isOverdue(this.#inputs);
  }

  /** Until `relax`, a snapshot waits neither for garbage to settle nor for other replicas to go first. */
  hurry(): Promise<void> {
    const { activity, clock } = this.#parts;
    this.#hurriedSinceMs ??= clock.monotonicMs();
    this.#delay?.resolve();
    return this.#isWorking ? Promise.resolve() : activity.reports.renew();
  }

  /** Returns whether this replica is writing a snapshot, or will take over from a silent author within `waitMsMax`. */
  proceed(waitMsMax: number): boolean {
    if (this.#parts.signal.aborted) return false;
    this.beginIfDue();
    if (this.#isWorking) return true;
    const { heardMs = Infinity, busyMs } = this.#parts.activity;
    const isSilent = heardMs <= (this.#hurriedSinceMs ?? -Infinity);
    return isSilent && this.#isDue && busyMs > 0 && busyMs < waitMsMax;
  }

  relax(): void {
    this.#hurriedSinceMs = undefined;
  }

  /** A snapshot is complete, so any further obstacle is a new one. */
  completed(): void {
    this.#completedMs = this.#parts.clock.monotonicMs();
    this.isLost = false;
    this.#demandedOffset = 0;
    this.#unfit = undefined;
    this.#hasExplainedBackoff = false;
  }

  close(): void {
    this.#review?.timer.cancel();
  }

  beginIfDue(): void {
    const { activity, provenance, clock, signal, onFailed } = this.#parts;
    if (signal.aborted || this.#isBeginning || activity.isAuthoring) return;
    const pausedMs = this.#pausedUntilMs - clock.monotonicMs();
    const waitMs = Math.max(this.#dueInMs, activity.busyMs, pausedMs);
    if (waitMs > 0) return this.#reviewAfter(waitMs);
    const backoffMs = this.#backoffMs;
    if (backoffMs > 0) {
      this.#explainBackoff(backoffMs);
      return this.#reviewAfter(backoffMs);
    }
    if (!provenance.isVerified && !this.#hasExplainedDoubt) onFailed(provenance.refusal);
    this.#hasExplainedDoubt = !provenance.isVerified;
    if (!provenance.isVerified) return;
    this.#isBeginning = true;
    this.#begin()
      .catch((error: unknown) => {
        this.#pausedUntilMs = clock.monotonicMs() + failedPauseMs;
        onFailed(error);
      })
      .finally(() => {
        this.#isBeginning = false;
        this.beginIfDue();
      });
  }

  /** Why a snapshot does not fit on the disks, if so. An optional one must leave space for the other machines. */
  shortage(isOptional: boolean): NoSpace | undefined {
    const report = this.#parts.activity.reports.latest;
    if (report === undefined) return undefined;
    const { freeBytes = 0, reserveBytes, otherStateBytes = 0 } = report;
    const bytes = this.stateBytes + (isOptional ? otherStateBytes : 0);
    if (snapshotFits(bytes, report)) return undefined;
    return new NoSpace(
      `not enough disk space for a snapshot of machine ${this.#parts.name}: ` +
        `it needs ${formatSize(bytes + reserveBytes / 2)}, and ${formatSize(freeBytes)} is free; ` +
        'delete data from any machine on this disk, or add disk space',
    );
  }

  async #begin(): Promise<void> {
    const { activity, clock, random, signal } = this.#parts;
    const { reports } = activity;
    const isDue = (): boolean => this.#isDue && this.#isIdle;
    const isUrgent = this.#hurriedSinceMs !== undefined || this.isDemanded;
    if (reports.latest?.snapshotFrees !== true && !isUrgent) {
      const delay = (this.#delay = deferred());
      const timer = clock.after(random.fraction() * delayMsMax, () => delay.resolve());
      await untilAborted(delay.promise, signal).finally(() => timer.cancel());
    }
    if (isDue()) await reports.announceSnapshot();
    const refreshes = this.#rivals.map((rival) => rival.#parts.activity.reports.refresh());
    if (refreshes.length > 0) await Promise.all(refreshes);
    if (!isDue()) return;
    // An incomplete snapshot would only take the space that deletions need.
    const shortage = this.shortage(reports.latest?.snapshotFrees === false && !this.isLost);
    if (shortage !== undefined) this.#explainShortage(shortage);
    else if (!this.#yieldsToOtherLogs) return activity.begin();
    this.#pausedUntilMs = clock.monotonicMs() + unfitPauseMs;
  }

  /**
   * The machines that would go first, if the disks cannot hold their snapshots too. With an old report, one of them could
   * seem not to be due here, while another node begins it.
   */
  get #rivals(): SnapshotSchedule[] {
    const { activity, neighbors = [] } = this.#parts;
    const { freeBytes = Infinity, reserveBytes = 0 } = activity.reports.latest ?? {};
    const earlier = [...neighbors].filter((each) => each.logId < this.logId && each.stateBytes > 0);
    const bytes = earlier.reduce((sum, each) => sum + each.stateBytes, this.stateBytes);
    return bytes + 2 * reserveBytes > freeBytes ? earlier : [];
  }

  /**
   * Snapshots that fit only one at a time would fill the disks before any is complete. One in progress goes first. Those
   * that are due go in the order of their logs, because different nodes may begin them at the same moment.
   */
  get #yieldsToOtherLogs(): boolean {
    const { activity, neighbors = [] } = this.#parts;
    const report = activity.reports.latest;
    let bytes = 0;
    for (const other of neighbors) {
      if (other.logId === this.logId || !other.isFreeingSpace) continue;
      if (other.#isIdle && other.logId > this.logId) continue;
      bytes += Math.max(0, other.stateBytes - (other.#parts.activity.progress?.bytes ?? 0));
    }
    if (bytes === 0 || report === undefined) return false;
    // Together they must leave the whole reserve, because each log has its own part of it, and as much again for the
    // commands that pass meanwhile.
    return this.stateBytes + bytes + 2 * report.reserveBytes > (report.freeBytes ?? Infinity);
  }

  #reviewAfter(waitMs: number): void {
    const { activity, clock } = this.#parts;
    const delayMs = Math.ceil(Math.min(waitMs, reviewMsMax));
    const atMs = clock.monotonicMs() + delayMs;
    if (waitMs === Infinity || atMs >= (this.#review?.atMs ?? Infinity) - 1) return;
    this.#review?.timer.cancel();
    const timer = clock.after(delayMs, () => {
      this.#review = undefined;
      void activity.reports.refresh().then(() => this.beginIfDue());
    });
    this.#review = { timer, atMs };
  }

  #explainBackoff(backoffMs: number): void {
    if (this.#hasExplainedBackoff) return;
    this.#hasExplainedBackoff = true;
    const message =
      `several snapshots of machine ${this.#parts.name} were interrupted, and the log cannot be reclaimed until one ` +
      `is complete; the next starts in ${formatElapsed(backoffMs)}; keep the process running until then, and find out ` +
      'what ends it, such as a memory limit or a timeout';
    this.#parts.onFailed(new LogLogError('UNAVAILABLE', message));
  }

  #explainShortage(shortage: NoSpace): void {
    const { activity, clock, onFailed } = this.#parts;
    const nowMs = clock.monotonicMs();
    const unfit = (this.#unfit ??= { sinceMs: nowMs, isExplained: false });
    const isTrimming = activity.reports.latest?.isTrimming === true;
    if (unfit.isExplained || (isTrimming && nowMs - unfit.sinceMs < trimGraceMs)) return;
    unfit.isExplained = true;
    onFailed(shortage);
  }

  #hasWork(stateBytes: number | undefined): boolean {
    const { activity, provenance, signal } = this.#parts;
    const report = activity.reports.latest;
    if (signal.aborted || this.end === undefined) return false;
    if (this.#isWorking) return true;
    if (report === undefined || !provenance.isVerified) return false;
    const best = { ...report, snapshotFrees: report.reclaims, otherStateBytes: 0 };
    const dueInMs = activity.policy.dueInMs({ ...this.#inputsIf(true), stateBytes, report: best });
    return dueInMs === 0 || this.#isDue;
  }

  get #isWorking(): boolean {
    return this.#isBeginning || this.#parts.activity.isWorking;
  }

  /** Whether no replica is writing a snapshot. */
  get #isIdle(): boolean {
    const { isAuthoring, busyMs } = this.#parts.activity;
    return !isAuthoring && busyMs === 0;
  }

  get #isDue(): boolean {
    return this.#dueInMs === 0 && this.#backoffMs === 0;
  }

  get #dueInMs(): number {
    if (this.end === undefined) return Infinity;
    return this.isLost || this.isDemanded ? 0 : this.#parts.activity.policy.dueInMs(this.#inputs);
  }

  get #backoffMs(): number {
    return this.isLost || this.isDemanded ? 0 : this.#parts.activity.policy.backoffMs(this.#inputs);
  }

  get #inputs(): PolicyInputs {
    return this.#inputsIf(this.#hurriedSinceMs !== undefined);
  }

  /** A machine may be closed right after its last command, before it has noticed that it has caught up again. */
  #inputsIf(isHurried: boolean): PolicyInputs {
    const { activity, store, clock, neighborBytes } = this.#parts;
    return {
      end: Math.max(this.end ?? 0, isHurried ? store.applied : 0),
      stateBytes: store.bytes,
      neighborBytes: neighborBytes?.() ?? 0,
      report: activity.reports.latest,
      monotonicMs: clock.monotonicMs(),
      wallMs: clock.wallMs(),
      isHurried,
    };
  }
}
