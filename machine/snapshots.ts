/**
 * Snapshots of the state in the log itself. A replica without a store begins with the newest one, so older commands can
 * be removed, and the log alone is always enough: for a new node, for a state in memory, and for a backup.
 *
 * When one is due (snapshot-policy.ts), every replica appends `begin`. All see the same one first, and only its author
 * appends the pieces of the state as of that offset, and `end`. The machine's cursor then moves to that `begin`. If the
 * author falls silent, a later `begin` takes over. A replica that is not verified (provenance.ts) does none of this
 * unless `take` is called.
 */
import { createHash } from 'node:crypto';
import type { Deferred } from '../common/call-scope.js';
import { deferred, sleep, untilAborted } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import type { Appended } from '../client/write/outgoing-batch.js';
import type { Cursor } from '../client/read/cursor.js';
import type { Clock, Timer } from '../common/clock.js';
import { formatElapsed, formatSize } from '../common/wording.js';
import type { Entry } from '../proto/entries.js';
import { asLogLogError, assert, LogLogError } from '../proto/errors.js';
import type { ReportStateRequest } from '../proto/space.js';
import { isGettingFull, snapshotFits } from '../proto/space.js';
import type { CommandCodec, Sent } from './command.js';
import { NoSpace } from './failures.js';
import type { Provenance } from './provenance.js';
import type { Ending, SnapshotId } from './snapshot-format.js';
import { endingIn, inPieces, isPartOf, pieceBytesMax } from './snapshot-format.js';
import type { PolicyInputs } from './snapshot-policy.js';
import { SnapshotPolicy } from './snapshot-policy.js';
import type { Reading, Restored } from './snapshot-restore.js';
import { firstOffsetOf, SnapshotRestore } from './snapshot-restore.js';
import { SpaceReports } from './space-reports.js';
import type { StateStore } from './state-store.js';
import { KeyValueStore } from './key-value-store.js';
import { machineEntries } from '../proto/buffer-owners.js';

/** After this long without a piece, any `begin` takes over. */
const silenceMsMax = 30_000;

/** While garbage accumulates, a `begin` that names the silent one takes over sooner. The time doubles each time. */
const silenceMsMin = 2000;

/** A longer pause between pieces suggests that the author has stopped. */
const pauseMsMax = 250;

/** Unless disk space depends on the snapshot, replicas wait a random time, so that most need not append a `begin`. */
const delayMsMax = 2000;

/** How soon after the log has moved a replica reports its size, and checks that its last snapshot was not trimmed. */
const checkMs = 5000;

/** After a snapshot has failed, or would not fit on the disk. */
const retryMs = 1000;

/** A long wait is divided, because the wall clock and the retention age may change. */
const reviewMsMax = 3_600_000;

const piecesInFlightMax = 4;

interface Writing extends SnapshotId {
  /** Where its `begin` is. */
  readonly offset: number;
  /** The time of its last entry. */
  timeMs: number;
  /** The payload of its pieces so far. */
  bytes: number;
}

type Seen = Pick<ReportStateRequest, 'snapshotOffset' | 'lineage' | 'point'>;

/** A snapshot that is arriving, whether or not this replica has seen it begin. */
export interface Progress {
  readonly offset: number;
  /** The size of its pieces so far. */
  bytes: number;
  /** When the last one arrived here. */
  heardMs: number;
}

export interface SnapshotParts<State> {
  readonly client: Client;
  readonly logId: string;
  readonly name: string;
  readonly codec: CommandCodec;
  readonly session: Buffer;
  readonly store: StateStore<State>;
  readonly provenance: Provenance;
  /** The option `snapshotBytes`. */
  readonly bytesMin: number | undefined;
  /** Whether to repair a removed or moved cursor, and keep a store that the log cannot replace. */
  readonly keepsLastCopy?: boolean;
  /** Whether a machine that has never had a cursor cannot have entries in the log. */
  readonly startsAtEnd?: boolean;
  /** The states of the machines in other logs that share the disks. */
  readonly neighborBytes?: () => number;
  /** Aborted when the machine is closed. */
  readonly signal: AbortSignal;
  readonly onFailed: (error: unknown) => void;
}

export class Snapshots<State> {
  readonly policy: SnapshotPolicy;
  readonly reports: SpaceReports;
  readonly #parts: SnapshotParts<State>;
  readonly #clock: Clock;
  readonly #cursor: Cursor;
  readonly #restore: SnapshotRestore;
  /** The snapshot whose `begin` is in force. */
  #writing: Writing | null = null;
  #progress: Progress | undefined;
  /** Snapshots that were abandoned since the last complete one. */
  #takeovers = 0;
  /** The last complete snapshot that this process has seen in the log. One that the store names may be lost. */
  #seen: Seen = { snapshotOffset: 0 };
  #hasExplainedDoubt = false;
  /** Set from when a due snapshot does not fit on the disks until one is complete. */
  #unfit: { readonly sinceMs: number; isExplained: boolean } | undefined;
  #hasExplainedBackoff = false;
  /** Where the log ended when this replica last caught up; undefined before that, and during a rebuild. */
  #end: number | undefined;
  /** The end of the last `begin` of this replica, which must arrive before it appends another. */
  #begunEnd = 0;
  #isBeginning = false;
  /** The snapshots that this replica is writing: one, and any that has yet to notice that it was superseded. */
  #authoring = 0;
  /** The complete snapshots for which the cursor has yet to be saved. */
  #releasing = 0;
  /** Since when a caller has been waiting for a snapshot (snapshot-completion.ts). */
  #hurriedSinceMs: number | undefined;
  /** Ends the random delay before a `begin`. */
  #delay: Deferred<void> | undefined;
  /** The cursor was trimmed, removed or moved: a new replica or a backup may lack the state until the next snapshot. */
  #isLost = false;
  #pausedUntilMs = -Infinity;
  #lastNumber = 0;
  /** The last snapshot that this replica has started to write. A rebuild replays its `begin`. */
  #writtenNumber = 0;
  #review: { readonly timer: Timer; readonly atMs: number } | undefined;
  #check: Timer | undefined;
  /** Explicit requests by their number: true when complete, false if another snapshot took precedence. */
  readonly #requests = new Map<number, Deferred<boolean>>();

  constructor(parts: SnapshotParts<State>) {
    const { client, name, codec, store, signal, bytesMin, keepsLastCopy = false } = parts;
    this.#parts = parts;
    this.#clock = client.environment.clock;
    this.#cursor = client.cursor(`machine/${name}`);
    this.#restore = new SnapshotRestore({
      client,
      codec,
      store,
      cursor: this.#cursor,
      keepsLastCopy,
      startsAtEnd: parts.startsAtEnd ?? false,
    });
    // An earlier release did not record whether the state has changed since.
    const last = { offset: 0, bytes: 0, changedMs: this.#clock.wallMs() };
    this.policy = new SnapshotPolicy({ ...last, ...store.metadata?.snapshot }, bytesMin);
    this.reports = new SpaceReports({
      client,
      signal,
      request: () => ({
        machine: name,
        stateBytes: this.stateBytes,
        neighborBytes: parts.neighborBytes?.() ?? 0,
        ...(parts.provenance.isVerified ? this.#seen : { snapshotOffset: 0 }),
      }),
      onReply: ({ allowsValueFiles }) => {
        if (allowsValueFiles && store instanceof KeyValueStore) store.allowValueFiles();
        this.#beginIfDue();
      },
    });
  }

  get logId(): string {
    return this.#parts.logId;
  }

  /** The approximate size of a snapshot that began now. */
  get stateBytes(): number {
    return Math.ceil(this.#parts.store.bytes ?? this.policy.last.bytes);
  }

  /** Undefined unless pieces are arriving. */
  get progress(): Readonly<Progress> | undefined {
    const silentMs = this.#clock.monotonicMs() - (this.#progress?.heardMs ?? -Infinity);
    return silentMs < silenceMsMin ? this.#progress : undefined;
  }

  /** Whether a snapshot has paused, or is being repeated. The log holds every attempt until one is complete. */
  get isInterrupted(): boolean {
    const silentMs = this.#clock.monotonicMs() - (this.#progress?.heardMs ?? -Infinity);
    return silentMs < silenceMsMax && (silentMs >= pauseMsMax || this.#takeovers > 0);
  }

  /** Whether a snapshot that will let the log shrink is being written, or is about to be. */
  get isFreeingSpace(): boolean {
    const report = this.reports.latest;
    if (report?.snapshotFrees !== true) return false;
    if (this.#authoring > 0 || this.#busyMs > 0 || this.#parts.store.applied < this.#begunEnd)
      return true;
    const { isVerified } = this.#parts.provenance;
    return isVerified && this.#isDue && snapshotFits(this.stateBytes, report);
  }

  get applied(): number {
    return this.#parts.store.applied;
  }

  /** Where the last complete snapshot begins. */
  get lastOffset(): number {
    return this.policy.last.offset;
  }

  /** An estimate of the pieces that earlier attempts have left in the log since. */
  get abandonedBytes(): number {
    const bytes = (this.policy.last.attempts?.copies ?? 0) * this.stateBytes;
    return Math.max(0, bytes - (this.progress?.bytes ?? 0));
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
    if (this.#end === undefined) return false;
    if (!this.policy.isOverdue({ ...this.#inputs, stateBytes: 0 })) return false;
    await this.measure();
    return this.policy.isOverdue(this.#inputs);
  }

  /** Until `relax`, a snapshot waits neither for garbage to settle nor for other replicas to go first. */
  hurry(): Promise<void> {
    this.#hurriedSinceMs ??= this.#clock.monotonicMs();
    this.#delay?.resolve();
    return this.#isWorking ? Promise.resolve() : this.reports.renew();
  }

  /** Returns whether this replica is writing a snapshot, or will take over from a silent author within `waitMsMax`. */
  proceed(waitMsMax: number): boolean {
    if (this.#parts.signal.aborted) return false;
    this.#beginIfDue();
    if (this.#isWorking) return true;
    const isSilent = (this.#progress?.heardMs ?? Infinity) <= (this.#hurriedSinceMs ?? -Infinity);
    return isSilent && this.#isDue && this.#busyMs > 0 && this.#busyMs < waitMsMax;
  }

  relax(): void {
    this.#hurriedSinceMs = undefined;
  }

  close(): void {
    this.#review?.timer.cancel();
    this.#check?.cancel();
    this.reports.close();
  }

  /** Replaces the state. Throws OFFSET_TRIMMED if the log has lost commands that no snapshot has. */
  async restore(signal: AbortSignal, lineage?: number): Promise<Restored> {
    // A snapshot that is being written here would continue with the restored state.
    this.#writing = null;
    this.#progress = undefined;
    this.#end = undefined;
    this.#begunEnd = 0;
    this.#seen = { snapshotOffset: 0 };
    const restored = await this.#restore.restore({ signal, lineage });
    this.policy.reset(restored.snapshot.offset, restored.snapshot.bytes);
    const { snapshot, completedAt: point } = restored;
    if (lineage !== undefined && point !== undefined)
      this.#seen = { snapshotOffset: snapshot.offset, lineage, point };
    return restored;
  }

  skippedSince(from: number, reading: Reading): Promise<ReadonlySet<number>> {
    return this.#restore.skippedSince(from, reading);
  }

  /** An entry of a snapshot of this machine. The state is that before it. */
  received(sent: Sent, entry: Entry): void {
    if (sent.kind === 'begin') return this.#begun(sent, entry);
    const current = this.#writing !== null && isPartOf(this.#writing, sent) ? this.#writing : null;
    if (current !== null) current.timeMs = entry.time.getTime();
    if (sent.kind === 'end') return this.#ended(sent, entry, current);
    if (current !== null) current.bytes += sent.data.length;
    this.#progress ??= { offset: entry.offset, bytes: 0, heardMs: 0 };
    this.#progress.bytes += entry.end - entry.offset;
    this.#progress.heardMs = this.#heardMs(entry.time);
    const id = `${sent.session.toString('hex')} ${sent.number}`;
    this.policy.attempted(id, entry, this.stateBytes, this.#progress.heardMs);
  }

  /** The state has everything that is in the log up to this offset. */
  caughtUp(end: number): void {
    const isFirst = this.#end === undefined;
    this.#end = end;
    if (isFirst) void this.reports.refresh();
    this.#beginIfDue();
    if (this.#parts.signal.aborted) return;
    this.reports.review(this.stateBytes, this.policy.foreignEnd, end - this.policy.last.offset);
    if (isFirst && this.#parts.keepsLastCopy) this.#checkCursor().catch(() => undefined);
    this.#check ??= this.#clock.after(checkMs, () => {
      this.#check = undefined;
      // These fail without a leader. The next election moves the log, which repeats them.
      void this.reports.refresh();
      this.#checkCursor().catch(() => undefined);
    });
  }

  /** Writes a snapshot of this replica, after any that is in progress. The caller vouches for its state. */
  async take(signal: AbortSignal): Promise<void> {
    await this.reports.refresh();
    const shortage = this.#shortage(false);
    if (shortage !== undefined) throw shortage;
    for (;;) {
      this.#lastNumber += 1;
      const number = this.#lastNumber;
      const request = deferred<boolean>();
      this.#requests.set(number, request);
      try {
        await this.#append('begin', number, Buffer.alloc(0));
        if (await untilAborted(request.promise, signal)) break;
      } finally {
        this.#requests.delete(number);
      }
      await sleep(this.#clock, delayMsMax, signal);
    }
    this.#parts.provenance.doubt = undefined;
  }

  /** After a restart, the silence of an author counts from its last entry, and not from when that is replayed. */
  #heardMs(time: Date): number {
    const ageMs = this.#end === undefined ? this.#clock.wallMs() - time.getTime() : 0;
    return this.#clock.monotonicMs() - Math.max(0, ageMs);
  }

  #begun(sent: Sent, { offset, time }: Entry): void {
    const timeMs = time.getTime();
    const current = this.#writing;
    const isBusy =
      current !== null &&
      timeMs - current.timeMs < silenceMsMax &&
      sent.data.toString() !== String(current.offset);
    if (isBusy) return this.#requestOf(sent)?.resolve(false);
    if (this.#progress !== undefined) this.#takeovers += 1;
    if (current !== null) this.#requestOf(current)?.resolve(false);
    const { number } = sent;
    const writing = { session: sent.session, number, offset, timeMs, bytes: 0 };
    this.#writing = writing;
    this.#progress = { offset, bytes: 0, heardMs: this.#heardMs(time) };
    // Pieces of a second attempt would mix with those of the first.
    if (!this.#isOwn(sent) || number <= this.#writtenNumber) return;
    this.#writtenNumber = number;
    this.#authoring += 1;
    this.#write(writing)
      .catch((error: unknown) => this.#fail(writing, error))
      .finally(() => {
        this.#authoring -= 1;
        this.#beginIfDue();
      });
  }

  /** The first snapshot to end wins, also one that had lost its turn. */
  #ended(sent: Sent, { time, offset: endOffset }: Entry, current: Writing | null): void {
    const { bytes, offset = current?.offset ?? -1 } = endingIn(sent.data);
    if (current === null && this.#writing !== null) this.#requestOf(this.#writing)?.resolve(false);
    this.#writing = null;
    this.#progress = undefined;
    this.#takeovers = 0;
    if (current !== null && current.bytes !== bytes) {
      const message = `the snapshot at offset ${offset} has ${current.bytes} bytes instead of ${bytes}, and is ignored`;
      return this.#fail(sent, new LogLogError('DATA_CORRUPT', message));
    }
    // A store that was rebuilt from this snapshot has just passed its pieces.
    if (offset === this.policy.last.offset) this.policy.forgetAttempts();
    if (offset <= this.policy.last.offset || offset >= endOffset)
      return this.#requestOf(sent)?.resolve(false);
    this.#isLost = false;
    this.#unfit = undefined;
    this.#hasExplainedBackoff = false;
    this.policy.completed(offset, bytes, time.getTime(), current !== null);
    const id = { session: sent.session, number: sent.number };
    this.#releasing += 1;
    this.#release(id, offset, current !== null)
      .catch((error: unknown) => this.#fail(id, error))
      .finally(() => (this.#releasing -= 1));
  }

  /**
   * Lets the log before a snapshot be reclaimed. An `end` alone does not prove that the rest is in this history, so a
   * replica that has not followed the snapshot from its `begin` reads it first.
   */
  async #release(id: SnapshotId, offset: number, isWitnessed: boolean): Promise<void> {
    const { store, provenance, signal } = this.#parts;
    const { point } = provenance;
    const lineage = store.metadata?.lineage;
    assert(point !== undefined, 'an entry was read');
    const isComplete =
      isWitnessed ||
      (await this.#restore.hasSnapshotFrom(offset, { signal, lineage }).catch(() => false));
    if (!isComplete) {
      this.#isLost ||= offset === this.policy.last.offset;
      this.#requestOf(id)?.resolve(false);
      return this.#beginIfDue();
    }
    if (lineage !== undefined && offset > this.#seen.snapshotOffset)
      this.#seen = { snapshotOffset: offset, lineage, point };
    if (!this.#isOwn(id)) return;
    await this.#cursor[internal](offset, { point });
    this.#requestOf(id)?.resolve(true);
  }

  #isOwn({ session }: SnapshotId): boolean {
    return session.equals(this.#parts.session);
  }

  #requestOf(id: SnapshotId): Deferred<boolean> | undefined {
    return this.#isOwn(id) ? this.#requests.get(id.number) : undefined;
  }

  #fail(id: SnapshotId, error: unknown): void {
    const request = this.#requestOf(id);
    if (request === undefined) this.#parts.onFailed(error);
    else request.reject(asLogLogError(error));
  }

  async #checkCursor(): Promise<void> {
    const { offset } = this.policy.last;
    const [position = Infinity, firstOffset] = await Promise.all([
      this.#cursor.position(),
      firstOffsetOf(this.#parts.client, {}),
    ]);
    // A newer snapshot may have let the log be reclaimed between the two answers.
    if (this.policy.last.offset !== offset) return;
    if (this.#isDisplaced(position)) {
      const message =
        `cursor ${JSON.stringify(this.#cursor.name)} was removed or moved, but its state is in use; ` +
        'writing a snapshot, which restores the cursor';
      if (!this.#isLost) this.#parts.onFailed(new LogLogError('OFFSET_TRIMMED', message));
    } else {
      if (position >= firstOffset) return;
      if (((await this.#cursor.position()) ?? Infinity) >= firstOffset) return;
    }
    this.#isLost = true;
    this.#beginIfDue();
  }

  /** Whether the cursor is missing (Infinity), or at an offset that this replica has passed without finding a snapshot. */
  #isDisplaced(position: number): boolean {
    const { store, keepsLastCopy } = this.#parts;
    if (!keepsLastCopy || this.#end === undefined) return false;
    if (position === Infinity) return true;
    const isPassed = position > this.policy.last.offset && position < store.applied;
    return isPassed && this.#progress === undefined;
  }

  /** How much longer the snapshot in progress may be silent before another takes over. */
  get #busyMs(): number {
    if (this.#progress === undefined) return 0;
    const silenceMs = this.reports.latest?.snapshotFrees
      ? Math.min(silenceMsMax, silenceMsMin * 2 ** this.#takeovers)
      : silenceMsMax;
    return Math.max(0, this.#progress.heardMs + silenceMs - this.#clock.monotonicMs());
  }

  #hasWork(stateBytes: number | undefined): boolean {
    const { signal, provenance } = this.#parts;
    const report = this.reports.latest;
    if (signal.aborted || this.#end === undefined) return false;
    if (this.#isWorking) return true;
    if (report === undefined || !provenance.isVerified) return false;
    const best = { ...report, snapshotFrees: report.reclaims, otherStateBytes: 0 };
    const dueInMs = this.policy.dueInMs({ ...this.#inputsIf(true), stateBytes, report: best });
    return dueInMs === 0 || this.#isDue;
  }

  /** Whether this replica is anywhere between deciding on a snapshot and saving the cursor. */
  get #isWorking(): boolean {
    const isWriting = this.#authoring > 0 || (this.#writing !== null && this.#isOwn(this.#writing));
    return this.#isBeginning || this.applied < this.#begunEnd || isWriting || this.#releasing > 0;
  }

  get #inputs(): PolicyInputs {
    return this.#inputsIf(this.#hurriedSinceMs !== undefined);
  }

  /** A machine may be closed right after its last command, before it has noticed that it has caught up again. */
  #inputsIf(isHurried: boolean): PolicyInputs {
    return {
      end: Math.max(this.#end ?? 0, isHurried ? this.applied : 0),
      stateBytes: this.#parts.store.bytes,
      neighborBytes: this.#parts.neighborBytes?.() ?? 0,
      report: this.reports.latest,
      monotonicMs: this.#clock.monotonicMs(),
      wallMs: this.#clock.wallMs(),
      isHurried,
    };
  }

  /**
   * Each log may fill only its share of the free space at a time. On a nearly full disk, that share is about a segment,
   * and the leader would reject a larger piece, and every deletion behind it.
   */
  get #pieceBytes(): number {
    const report = this.reports.latest;
    const neighborBytes = this.#parts.neighborBytes?.() ?? 0;
    if (report === undefined || neighborBytes === 0) return pieceBytesMax;
    const isShort = isGettingFull(report.freeBytes ?? Infinity, this.stateBytes + neighborBytes);
    return isShort ? Math.min(pieceBytesMax, Math.ceil(report.segmentBytes / 2)) : pieceBytesMax;
  }

  get #dueInMs(): number {
    if (this.#end === undefined) return Infinity;
    return this.#isLost ? 0 : this.policy.dueInMs(this.#inputs);
  }

  get #backoffMs(): number {
    return this.#isLost ? 0 : this.policy.backoffMs(this.#inputs);
  }

  get #isDue(): boolean {
    return this.#dueInMs === 0 && this.#backoffMs === 0;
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

  #beginIfDue(): void {
    const { store, signal, onFailed } = this.#parts;
    if (
      signal.aborted ||
      this.#isBeginning ||
      this.#authoring > 0 ||
      store.applied < this.#begunEnd
    )
      return;
    const pausedMs = this.#pausedUntilMs - this.#clock.monotonicMs();
    const waitMs = Math.max(this.#dueInMs, this.#busyMs, pausedMs);
    if (waitMs > 0) return this.#reviewAfter(waitMs);
    const backoffMs = this.#backoffMs;
    if (backoffMs > 0) {
      this.#explainBackoff(backoffMs);
      return this.#reviewAfter(backoffMs);
    }
    const { provenance } = this.#parts;
    if (!provenance.isVerified && !this.#hasExplainedDoubt) onFailed(provenance.refusal);
    this.#hasExplainedDoubt = !provenance.isVerified;
    if (!provenance.isVerified) return;
    this.#isBeginning = true;
    this.#begin()
      .catch((error: unknown) => {
        this.#pausedUntilMs = this.#clock.monotonicMs() + checkMs;
        onFailed(error);
      })
      .finally(() => {
        this.#isBeginning = false;
        this.#beginIfDue();
      });
  }

  #reviewAfter(waitMs: number): void {
    const delayMs = Math.ceil(Math.min(waitMs, reviewMsMax));
    const atMs = this.#clock.monotonicMs() + delayMs;
    if (waitMs === Infinity || atMs >= (this.#review?.atMs ?? Infinity) - 1) return;
    this.#review?.timer.cancel();
    const timer = this.#clock.after(delayMs, () => {
      this.#review = undefined;
      void this.reports.refresh().then(() => this.#beginIfDue());
    });
    this.#review = { timer, atMs };
  }

  /** Why a snapshot does not fit on the disks, if so. An optional one must leave space for the other machines. */
  #shortage(isOptional: boolean): NoSpace | undefined {
    const report = this.reports.latest;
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
    const { client, signal } = this.#parts;
    const isDue = (): boolean => this.#isDue && this.#busyMs === 0 && this.#authoring === 0;
    if (this.reports.latest?.snapshotFrees !== true && this.#hurriedSinceMs === undefined) {
      const delay = (this.#delay = deferred());
      const timer = this.#clock.after(client.environment.random.fraction() * delayMsMax, () =>
        delay.resolve(),
      );
      await untilAborted(delay.promise, signal).finally(() => timer.cancel());
    }
    if (isDue()) await this.reports.announceSnapshot();
    if (!isDue()) return;
    // An incomplete snapshot would only take the space that deletions need.
    const shortage = this.#shortage(this.reports.latest?.snapshotFrees === false && !this.#isLost);
    if (shortage !== undefined) {
      this.#explainShortage(shortage);
      this.#pausedUntilMs = this.#clock.monotonicMs() + retryMs;
      return;
    }
    this.#lastNumber += 1;
    const superseded = Buffer.from(String(this.#writing?.offset ?? ''));
    this.#begunEnd = (await this.#append('begin', this.#lastNumber, superseded)).end;
  }

  /** Warns once. A trim in progress gets some time to make the space. */
  #explainShortage(shortage: NoSpace): void {
    const nowMs = this.#clock.monotonicMs();
    const unfit = (this.#unfit ??= { sinceMs: nowMs, isExplained: false });
    const mayPass = this.reports.latest?.isTrimming === true && nowMs - unfit.sinceMs < checkMs;
    if (unfit.isExplained || mayPass) return;
    unfit.isExplained = true;
    this.#parts.onFailed(shortage);
  }

  async #write(writing: Writing): Promise<void> {
    const { store, provenance, signal } = this.#parts;
    const { number, offset } = writing;
    // The state was replaced or has diverged, or this snapshot was so slow that another took its place.
    const isAbandoned = (): boolean =>
      this.#writing !== writing ||
      signal.aborted ||
      !(provenance.isVerified || this.#requests.has(number));
    const version = store.metadata?.version ?? 1;
    const hash = createHash('sha256');
    const inFlight: Promise<unknown>[] = [];
    let bytes = 0;
    const records = store instanceof KeyValueStore ? store.lendRecords() : store.copy();
    for (const piece of inPieces(records, this.#pieceBytes)) {
      hash.update(piece);
      bytes += piece.length;
      const appended = this.#append('piece', number, piece);
      appended.catch(() => undefined); // awaited below, unless the snapshot is abandoned first
      if (inFlight.push(appended) >= piecesInFlightMax) await inFlight.shift();
      if (isAbandoned()) return;
    }
    await Promise.all(inFlight);
    if (isAbandoned()) return;
    // LogLog 0.1.0 would ignore the version in `end`, but stops at this entry.
    if (version > 1) await this.#append('upgrade', number, Buffer.from(String(version)));
    const ending: Ending = { bytes, sha256: hash.digest('hex'), version, offset };
    await this.#append('end', number, Buffer.from(JSON.stringify(ending)));
  }

  async #append(kind: Sent['kind'], number: number, data: Buffer): Promise<Appended> {
    const { client, codec, session } = this.#parts;
    const entry = codec.encode({ kind, session, number, data });
    const appended = await client.append(entry);
    machineEntries.release(entry);
    return appended;
  }
}
