/**
 * Decides when a snapshot is due. Garbage is what the log has since the last snapshot began, less the current state and
 * the latest snapshots of other machines: what a new snapshot would free.
 *
 * If the leader says that a snapshot would let the log shrink, one is due when garbage
 *
 * - exceeds both the state and the minimum,
 * - has exceeded both the state and a sixteenth of the minimum for 30 s, or when the machine is closed, or
 * - has taken half of the disk space that was left for appends.
 *
 * Otherwise a snapshot only shortens a replay, and is due when the log has grown by four times the last one. In both
 * cases, one is due when the first change since the last is older than the retention age.
 *
 * A machine that is closed cannot wait until the others have released the log. While reclaiming is on, it writes a
 * snapshot ahead of its turn if garbage exceeds both the minimum and four times the state.
 *
 * An idle log is never due twice: snapshots count neither as changes nor as each other's garbage.
 *
 * The log keeps the pieces of an interrupted snapshot until another is complete. Once they amount to two copies of the
 * state, the next attempt waits 16 s, and four times as long for each further copy.
 */
import type { Entry } from '../../proto/entries.js';
import type { ReportStateReply } from '../../proto/space.js';
import { spareBytesOf } from '../../proto/space.js';
import { foreignEntry } from '../command.js';
import type { StateMetadata } from '../store/state-store.js';

export type LastSnapshot = NonNullable<StateMetadata['snapshot']>;

/** Without the option `snapshotBytes`, the minimum is the log's segment size, within these limits. */
const bytesMinDefault = 64 * 2 ** 20;
const bytesMinLowest = 2 ** 20;

/** A snapshot that frees nothing costs at most a quarter of what was written since the last one. */
const growthMin = 4;

const settledDivisor = 16;
const settledMs = 30_000;

/** Data that the store has not written yet counts as garbage for up to a second. */
const crowdedMs = 2000;

/** However short the retention age, snapshots for its sake write no more than this on average. */
const agedBytesPerMs = 2 ** 20 / 1000;

/** A policy or a cursor may change without a write to this log. */
const blockedPollMs = 60_000;

/** A snapshot is overdue when garbage is this multiple of what makes it due. */
const overdueFactor = 2;

const abandonedCopiesMin = 2;
const backoffMsMin = 16_000;
const backoffMsMax = 86_400_000;
const backoffFactor = 4;

export interface PolicyInputs {
  readonly end: number;
  readonly stateBytes: number | undefined;
  /** The states in other logs on the same disks, for which admission keeps space too. */
  readonly neighborBytes?: number;
  readonly report: ReportStateReply | undefined;
  readonly monotonicMs: number;
  readonly wallMs: number;
  /** Set if the process may not live until the garbage has settled. */
  readonly isHurried: boolean;
}

export class SnapshotPolicy {
  /** Set if live data lies between the snapshots, which an archive then keeps as long as that data. */
  isSparing = false;
  /** Where the last entry of another machine ends. */
  foreignEnd = 0;
  #last: LastSnapshot;
  readonly #bytesMin: number | undefined;
  /** The latest snapshot of each other machine: its id, its size, and where its last piece is. */
  readonly #others = new Map<string, { id: string; bytes: number; offset: number }>();
  /** Set after a restart, when `#others` lacks the snapshots that an earlier process has read. */
  #hasGap = true;
  /** The snapshot whose pieces are arriving: their size, and when the last one arrived here. */
  #attempt: Readonly<{ id: string; bytes: number; monotonicMs: number }> | undefined;
  /** The offset of the latest change. */
  #changeOffset = 0;
  #excessSinceMs: number | undefined;
  #crowdedSinceMs: number | undefined;

  constructor(last: LastSnapshot, bytesMin: number | undefined) {
    this.#last = last;
    this.#bytesMin = bytesMin;
  }

  /** Replaced whenever it changes. */
  get last(): LastSnapshot {
    return this.#last;
  }

  /** The store was rebuilt from this snapshot. */
  reset(offset: number, bytes: number): void {
    this.#last = { offset, bytes, changedMs: 0 };
    this.#changeOffset = this.foreignEnd = 0;
    this.#others.clear();
    this.#hasGap = false;
    this.#attempt = undefined;
  }

  /** A snapshot is complete. If this replica has not seen it begin, it may have missed changes since. */
  completed(offset: number, bytes: number, timeMs: number, hasSeenBegin: boolean): void {
    const isChanged = !hasSeenBegin || this.#changeOffset > offset;
    this.#last = { offset, bytes, changedMs: isChanged ? timeMs : 0 };
    this.#excessSinceMs = undefined;
    this.#hasGap &&= !hasSeenBegin;
    for (const [name, other] of this.#others) if (other.offset < offset) this.#others.delete(name);
  }

  /** A piece of a snapshot of this machine. One attempt counts as one copy at most, whatever the size is said to be. */
  attempted(
    id: string,
    { offset, end, time }: Entry,
    stateBytes: number,
    monotonicMs: number,
  ): void {
    const attempt = this.#attempt?.id === id ? this.#attempt : { id, bytes: 0, monotonicMs };
    const copyBytes = Math.max(stateBytes, bytesMinLowest);
    const addedBytes = Math.max(0, Math.min(end - offset, copyBytes - attempt.bytes));
    this.#attempt = { id, bytes: attempt.bytes + addedBytes, monotonicMs };
    const copies = (this.#last.attempts?.copies ?? 0) + addedBytes / copyBytes;
    this.#last = { ...this.#last, attempts: { copies, timeMs: time.getTime() } };
  }

  forgetAttempts(): void {
    const { attempts: _, ...last } = this.#last;
    this.#last = last;
  }

  /** How long the next attempt waits, so that a process that dies during each one does not fill the disk. */
  backoffMs({ wallMs, monotonicMs }: PolicyInputs): number {
    const { copies = 0, timeMs = 0 } = this.#last.attempts ?? {};
    if (copies < abandonedCopiesMin) return 0;
    const delayMs = backoffMsMin * backoffFactor ** (copies - abandonedCopiesMin);
    // The wall clock may be behind the log.
    this.#attempt ??= { id: '', bytes: 0, monotonicMs };
    const elapsedMs = Math.max(wallMs - timeMs, monotonicMs - this.#attempt.monotonicMs);
    return Math.max(0, Math.min(delayMs, backoffMsMax) - elapsedMs);
  }

  /** The entry has changed this machine or another one. */
  changed({ offset, time }: Entry): void {
    this.#changeOffset = offset;
    if (!this.#last.changedMs) this.#last = { ...this.#last, changedMs: time.getTime() };
  }

  /** An entry that is not this machine's. */
  passed(entry: Entry): void {
    this.foreignEnd = entry.end;
    const found = foreignEntry(entry.data);
    if (found === 'change') this.changed(entry);
    if (typeof found === 'string') return;
    const other = this.#others.get(found.machine);
    const bytes = entry.end - entry.offset + (other?.id === found.id ? other.bytes : 0);
    this.#others.set(found.machine, { id: found.id, bytes, offset: entry.offset });
  }

  /** The size of log from which a snapshot is worth its cost. */
  bytesMin(report: ReportStateReply | undefined): number {
    const segmentBytes = report?.segmentBytes ?? Infinity;
    return this.#bytesMin ?? Math.min(bytesMinDefault, Math.max(bytesMinLowest, segmentBytes));
  }

  /** 0 if a snapshot is due now, and Infinity if only new entries can make it so. */
  dueInMs(inputs: PolicyInputs): number {
    const { end, report, monotonicMs } = inputs;
    const { offset, bytes } = this.#last;
    const bytesMin = this.bytesMin(report);
    if (bytesMin === Infinity) return Infinity;
    const frees = report?.snapshotFrees === true;
    const followsGrowth = !frees || this.#bytesMin !== undefined;
    const grownBytes = Math.max(this.#bytesMin ?? bytesMinDefault, growthMin * bytes);
    if (followsGrowth && end - offset >= grownBytes) return 0;

    const { stateBytes, garbage } = this.#measure(inputs);
    const worthBytes = this.#worthBytes(stateBytes);
    const hasExcess = garbage >= Math.max(bytesMin / settledDivisor, worthBytes);
    // A hurried caller may pass estimates.
    if (!inputs.isHurried)
      this.#excessSinceMs = hasExcess ? (this.#excessSinceMs ?? monotonicMs) : undefined;
    const agedInMs = Math.max(0, this.#agedInMs(inputs, stateBytes));
    const isCheap = garbage >= Math.max(bytesMin, growthMin * stateBytes);
    if (inputs.isHurried && report?.reclaims === true && isCheap) return 0;
    if (report === undefined || !frees)
      return Math.min(agedInMs, hasExcess ? blockedPollMs : Infinity);
    if (garbage >= Math.max(bytesMin, worthBytes) || isPressed(garbage, stateBytes, report))
      return 0;
    if (inputs.isHurried) return hasExcess ? 0 : agedInMs;
    const settledInMs = (this.#excessSinceMs ?? Infinity) + settledMs - monotonicMs;
    const crowdedInMs = this.#crowdedInMs(garbage, stateBytes, report, inputs);
    return Math.max(0, Math.min(settledInMs, agedInMs, crowdedInMs));
  }

  /** Garbage also matters when it has taken the space that is left beside the states of other logs. */
  #crowdedInMs(
    garbage: number,
    stateBytes: number,
    report: ReportStateReply,
    { neighborBytes = 0, monotonicMs }: PolicyInputs,
  ): number {
    const isCrowded = neighborBytes > 0 && isPressed(garbage, stateBytes, report, neighborBytes);
    this.#crowdedSinceMs = isCrowded ? (this.#crowdedSinceMs ?? monotonicMs) : undefined;
    return (this.#crowdedSinceMs ?? Infinity) + crowdedMs - monotonicMs;
  }

  /** Whether earlier processes have ended without the snapshot that was due. */
  isOverdue(inputs: PolicyInputs): boolean {
    const { stateBytes, garbage } = this.#measure(inputs);
    const dueBytes = Math.max(this.bytesMin(inputs.report), this.#worthBytes(stateBytes));
    return inputs.report?.snapshotFrees === true && garbage >= overdueFactor * dueBytes;
  }

  /** An estimate of the snapshots that appending so much garbage causes, with the one before and the one after. */
  snapshotBytesFor(garbage: number, stateBytes: number, report?: ReportStateReply): number {
    const intervalBytes = Math.max(this.bytesMin(report), this.#worthBytes(stateBytes));
    return stateBytes * (2 + garbage / intervalBytes);
  }

  #measure(inputs: PolicyInputs): { readonly stateBytes: number; readonly garbage: number } {
    const { end, report } = inputs;
    const { offset, bytes, changedMs } = this.#last;
    const stateBytes = changedMs === 0 ? bytes : (inputs.stateBytes ?? bytes);
    const seenBytes = [...this.#others.values()].reduce((sum, other) => sum + other.bytes, 0);
    const otherBytes = Math.max(seenBytes, this.#hasGap ? (report?.otherStateBytes ?? 0) : 0);
    return { stateBytes, garbage: end - offset - otherBytes - stateBytes };
  }

  #worthBytes(stateBytes: number): number {
    return this.isSparing ? growthMin * stateBytes : stateBytes;
  }

  #agedInMs({ report, wallMs }: PolicyInputs, stateBytes: number): number {
    const { changedMs = 0 } = this.#last;
    if (changedMs === 0 || report?.retainAgeMs === undefined) return Infinity;
    return changedMs + Math.max(report.retainAgeMs, stateBytes / agedBytesPerMs) - wallMs;
  }
}

function isPressed(
  garbage: number,
  stateBytes: number,
  report: ReportStateReply,
  neighborBytes = 0,
): boolean {
  const spareBytes = spareBytesOf(stateBytes + neighborBytes, report);
  return garbage >= Math.max(report.reserveBytes / 8, stateBytes / 16, spareBytes);
}
