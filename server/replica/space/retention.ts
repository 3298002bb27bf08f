/**
 * The policy that removes old entries as far as the limits on size, age and free space ask for it. removal-loop.ts
 * orders the removals.
 */
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { decodeHeader } from '../../../proto/batch.js';
import { assert } from '../../../proto/errors.js';
import type { LogSettings } from '../../settings/log-settings.js';
import { holdingCursors, isProtected, machineCursors } from '../../log/cursors.js';
import { apartMsMax } from '../cluster-clock.js';
import type { AgeRoller } from './age-roller.js';
import { reservedBytes } from '../../disk/reserved-space.js';
import type { Removal, RemovalPolicy } from './removal-loop.js';
import type { RetentionLimits } from './retention-limits.js';
import { SegmentAges } from './segment-ages.js';
import type { Store } from '../store.js';

/** While everything that is due is still needed, commits start a turn no more often than this. */
const neededMs = 100;

/** How long old entries are kept for a node that gets the log. */
const waitMsMax = 600_000;

export interface RetentionParts {
  readonly settings: Pick<LogSettings, 'retainBytes' | 'retainAgeMs' | 'retainFreeBytes'>;
  readonly limits: Pick<RetentionLimits, 'confirmed'>;
  readonly roller: AgeRoller;
  readonly clock: Clock;
  /** By the clocks of the cluster, like the time of an entry. */
  readonly nowMs: () => number;
  readonly store: Store;
  /** The least that a peer has on disk, of those that answer this leader. */
  readonly matched: () => number;
  readonly archiver: { readonly isEnabled: boolean; readonly removableOffset: number };
  readonly logger: Logger;
  /** Called when `isDeferred` becomes true. */
  readonly onDeferred: () => void;
}

/** Where the log is to begin, and why. */
interface Due {
  readonly before: number;
  readonly reason: string;
  /** Set if deleting every old segment cannot free the space that `retainFreeBytes` asks for. */
  readonly isOutOfReach?: boolean;
}

export class Retention implements RemovalPolicy {
  readonly #parts: RetentionParts;
  readonly #ages: SegmentAges;
  #isDeferred = false;
  /** `isOutOfReach` of the previous removal. */
  #wasOutOfReach = false;
  #neededUntilMs = 0;
  /** Since when a node gets the log from its beginning; null if none does. */
  #waitingSinceMs: number | null = null;
  /** When the last batch before a segment was written. It is asked for until that segment is the oldest. */
  #written = { before: 0, timeMs: 0 };

  constructor(parts: RetentionParts) {
    this.#parts = parts;
    this.#ages = new SegmentAges(parts.store.files, parts.settings.retainAgeMs);
  }

  /** Whether entries that are due are being kept: for a cursor, a node or the archive, or because a trim has failed. */
  get isDeferred(): boolean {
    const { settings, archiver } = this.#parts;
    const isRestricted = archiver.removableOffset < Infinity;
    return this.#isDeferred || isRestricted || this.#limit('retainBytes') > settings.retainBytes;
  }

  /** A fast writer adds hundreds of megabytes in a second. */
  get isUrgent(): boolean {
    const { settings, store, clock } = this.#parts;
    const isTooLong = store.log.endOffset - store.log.firstOffset > settings.retainBytes;
    return isTooLong && clock.monotonicMs() >= this.#neededUntilMs;
  }

  async propose(starts: readonly number[]): Promise<Removal | undefined> {
    const due = await this.#allowed(starts);
    if (due === undefined) return undefined;
    const isAllowed = (): boolean => !this.#isProtected(due.before);
    return { ...due, by: 'retention', isAllowed, onCommitted: () => this.#report(due) };
  }

  async prepare(): Promise<boolean> {
    await this.#parts.roller.rollIfDue();
    return false;
  }

  onPaused(): void {
    this.#defer();
  }

  /** Eviction loses nothing, so the leader's own options suffice for it. */
  #limit(name: keyof RetentionParts['settings']): number {
    const { settings, limits, archiver } = this.#parts;
    return archiver.isEnabled ? settings[name] : limits.confirmed(name);
  }

  #defer(): void {
    this.#isDeferred = true;
    this.#parts.onDeferred();
  }

  #report({ before: firstOffset, reason, isOutOfReach = false }: Due): void {
    const { archiver, logger } = this.#parts;
    if (archiver.isEnabled) return;
    logger.info({ firstOffset, reason }, 'removed old entries');
    if (isOutOfReach && !this.#wasOutOfReach)
      logger.warn(
        { reason },
        'other files fill the disk, so all old entries are being removed; free space or lower --retain-free',
      );
    this.#wasOutOfReach = isOutOfReach;
    const cursors = this.#cursorsBefore(firstOffset).map(([name]) => name);
    if (cursors.length > 0) logger.warn({ cursors }, 'removed entries that a cursor has not read');
  }

  /** What is due, without what a cursor or node still needs, unless it is more than twice what may be kept. */
  async #allowed(starts: readonly number[]): Promise<Due | undefined> {
    const { clock, store } = this.#parts;
    const due = await this.#due(starts, 1);
    this.#isDeferred = false;
    if (due === undefined) return undefined;
    const cursors = this.#cursorsBefore(due.before);
    const needed = Math.min(this.#neededByNode(due.before), ...cursors.map(([, offset]) => offset));
    if (needed >= due.before) return due;
    this.#defer();
    const free = starts.findLast((start) => start <= needed) ?? 0;
    const urgent = this.#isProtected(due.before) ? undefined : await this.#due(starts, 2);
    if (urgent !== undefined && urgent.before > free && !this.#isProtected(urgent.before))
      return urgent;
    if (free > store.log.firstOffset) return { ...due, before: free };
    this.#neededUntilMs = clock.monotonicMs() + neededMs;
    return undefined;
  }

  /**
   * A node that lacks the beginning of the log gets a base, and then what follows it. If the log were
   * trimmed meanwhile, the node would need the next base, and so on: with a fast writer it might never
   * catch up. So it is waited for until it has what is to be removed.
   */
  #neededByNode(before: number): number {
    const { clock, matched, store } = this.#parts;
    const nowMs = clock.monotonicMs();
    const matchedOffset = matched();
    if (matchedOffset >= before) this.#waitingSinceMs = null;
    else if (matchedOffset < store.log.firstOffset) this.#waitingSinceMs ??= nowMs;
    const isWaiting = this.#waitingSinceMs !== null && nowMs - this.#waitingSinceMs < waitMsMax;
    return isWaiting ? matchedOffset : Infinity;
  }

  #cursorsBefore(offset: number): (readonly [name: string, offset: number])[] {
    const { store, archiver } = this.#parts;
    const cursors = holdingCursors(store.tip).filter(([, position]) => position < offset);
    // Consumers can read evicted entries. A machine must be able to start while the archive is unavailable.
    return archiver.isEnabled ? cursors.filter(([name]) => machineCursors.test(name)) : cursors;
  }

  #isProtected(before: number): boolean {
    return this.#cursorsBefore(before).some(([name]) => isProtected(name));
  }

  /** What is too much if `factor` times the length and the age of the options are kept. */
  async #due(starts: readonly number[], factor: 1 | 2): Promise<Due | undefined> {
    const due =
      this.#tooLong(factor) ??
      (await this.#tooOld(starts, factor)) ??
      (await this.#tooLittleRoom());
    if (due === undefined) return undefined;
    // Rounded up to whole segments, if there are enough.
    const before = starts.find((start) => start >= due.before) ?? starts.at(-1);
    return before === undefined ? undefined : { ...due, before };
  }

  #tooLong(factor: number): Due | undefined {
    const { firstOffset, endOffset } = this.#parts.store.log;
    const retainBytes = this.#limit('retainBytes');
    const length = endOffset - firstOffset;
    if (length <= factor * retainBytes) return undefined;
    const reason = `the log has ${length} bytes, and retainBytes is ${retainBytes}`;
    return { before: endOffset - factor * retainBytes, reason };
  }

  /** Looks at the last batch of each segment: a later one may have begun long after it. */
  async #tooOld(starts: readonly number[], factor: number): Promise<Due | undefined> {
    const { nowMs } = this.#parts;
    const retainAgeMs = this.#limit('retainAgeMs');
    if (retainAgeMs === Infinity) return undefined;
    const oldestMs = nowMs() - factor * retainAgeMs;
    await this.#observeAges();
    let due: Due | undefined;
    for (const before of starts.slice(1)) {
      const timeMs = await this.#writtenByMs(before);
      if (timeMs >= oldestMs) break;
      const newest = new Date(timeMs).toISOString();
      const reason = `the newest of them is from ${newest}, and retainAgeMs is ${retainAgeMs}`;
      due = { before, reason };
    }
    return due;
  }

  async #tooLittleRoom(): Promise<Due | undefined> {
    const { store } = this.#parts;
    const retainFreeBytes = this.#limit('retainFreeBytes');
    if (retainFreeBytes === 0) return undefined;
    const freeBytes = await store.files.disk.freeBytes(store.files.directory);
    // Appends stop at the reserved space, so a lower threshold would never be reached.
    const wantedBytes = Math.max(
      retainFreeBytes,
      2 * reservedBytes(store.files.format.segmentBytesMax),
    );
    if (freeBytes >= wantedBytes) return undefined;
    const reason = `${freeBytes} bytes are free, and retainFreeBytes is ${retainFreeBytes}`;
    const before = store.log.firstOffset + wantedBytes - freeBytes;
    return { before, reason, isOutOfReach: before > (store.log.segments.at(-1) ?? 0) };
  }

  async #observeAges(): Promise<void> {
    const { store, nowMs } = this.#parts;
    if (store.committed.lastTimeMs <= nowMs() + apartMsMax) return;
    const newest = store.log.segments.findLast((base) => base <= store.readableOffset) ?? 0;
    await this.#ages.observe(newest, nowMs());
  }

  /**
   * Observations count only while the timestamp is in the future. If they were made by a clock that was behind,
   * they would make recent entries look old once that clock is corrected.
   */
  async #writtenByMs(before: number): Promise<number> {
    const timeMs = await this.#lastTimeBefore(before);
    return timeMs > this.#parts.nowMs() + apartMsMax ? this.#ages.writtenByMs(before) : timeMs;
  }

  async #lastTimeBefore(before: number): Promise<number> {
    if (this.#written.before === before) return this.#written.timeMs;
    const { bytes } = await this.#parts.store.log.read(before - 1, 1, before);
    const decoded = decodeHeader(bytes);
    assert(decoded.ok, 'what was read is verified');
    this.#written = { before, timeMs: decoded.header.timeMs };
    return decoded.header.timeMs;
  }
}
