/**
 * Finds the part of the log that the restore points since a given time need. At each point, the protected cursors say
 * where the snapshots and packs of that state begin. Cursors move forward, so two sources cover all points:
 *
 * - the cursors at the oldest point, from the base before it and the batches in between; and
 * - the first position of each cursor that was created later, which can be anywhere in the log.
 *
 * A binary search over the bases finds the creations, because a cursor leaves a tombstone when it is removed. Nothing is
 * stored: a new leader reads a few bases, and the batches between two of them for each source.
 */
import { batchEnd } from '../../../proto/batch.js';
import { BatchReader } from '../../../proto/batch-reader.js';
import { assert } from '../../../proto/errors.js';
import { isTombstoneName } from '../../../proto/protective-cursors.js';
import { decodeBase } from '../../log/base.js';
import type { Cursors } from '../../log/cursors.js';
import { isProtected, withCursor } from '../../log/cursors.js';
import type { LogState } from '../../log/log-state.js';
import { batchesPerTurnMax } from '../../log/scan.js';
import type { LeaderContext } from './archive-context.js';

const pageBytes = 2 ** 20;

/** The cursors at an offset of the log, and the time of the batch before it. */
type Point = Pick<LogState, 'endOffset' | 'lastTimeMs' | 'cursors'>;

/** A protected cursor was created at `position`, or moved back to it, by the batch at `offset`. */
interface Hold {
  readonly offset: number;
  readonly position: number;
}

export class CursorHistory {
  readonly #context: LeaderContext;
  /** The oldest restore point, or one before it. */
  #oldest: Point | undefined;
  /** The time of the batch after `#oldest`; 0 if unknown. */
  #nextTimeMs = 0;
  /** The holds between `#oldest` and `#searched`. */
  #holds: readonly Hold[] = [];
  #searched: Point | undefined;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  /** Whether no protected cursor was created or removed since `neededSince` was called. */
  get isCurrent(): boolean {
    return this.#searched !== undefined && hasSameOwners(this.#searched, this.#context.store.tip);
  }

  /**
   * The lowest offset that a restore to `timeMs` or later needs; Infinity if none has a protected cursor. `bases` are the
   * offsets of the archived bases, ascending, and the batches before `expiredOffset` are older than `timeMs`.
   */
  async neededSince(timeMs: number, expiredOffset: number, bases: number[]): Promise<number> {
    const { store } = this.#context;
    const newest = pointOf(store.committed);
    const start = Math.max(store.tip.firstOffset, ...bases.filter((base) => base <= expiredOffset));
    // The clock may have been corrected, or the age raised.
    if ((this.#oldest?.lastTimeMs ?? 0) >= timeMs) this.#oldest = this.#searched = undefined;
    if (this.#oldest === undefined || this.#oldest.endOffset < start) {
      this.#oldest = await this.#baseAt(start);
      this.#nextTimeMs = 0;
    }
    // A log without machines is not read.
    if (ownersIn(newest).length > 0 || ownersIn(this.#oldest).length > 0)
      this.#oldest = await this.#advance(this.#oldest, newest.endOffset, timeMs);
    const oldest = this.#oldest;

    const searched = this.#searched ?? oldest;
    const from = searched.endOffset > oldest.endOffset ? searched : oldest;
    const later = bases.filter((base) => base > from.endOffset && base < newest.endOffset);
    const holds = [...this.#holds, ...(await this.#search(from, newest, later))];
    this.#holds = holds.filter(({ offset }) => offset >= oldest.endOffset);
    this.#searched = newest;
    const held = this.#holds.map(({ position }) => position);
    return Math.min(lowestProtected(oldest.cursors), ...held);
  }

  /** The last point before `timeMs`. Reads nothing until the next batch is that old. */
  async #advance(from: Point, end: number, timeMs: number): Promise<Point> {
    if (this.#nextTimeMs >= timeMs) return from;
    let last = from;
    for await (const point of this.#pointsAfter(from, end)) {
      this.#nextTimeMs = point.lastTimeMs;
      if (point.lastTimeMs >= timeMs) break;
      last = point;
    }
    return last;
  }

  /** The holds between two points. `bases` lie between them. */
  async #search(from: Point, to: Point, bases: readonly number[]): Promise<Hold[]> {
    if (hasSameOwners(from, to)) return [];
    const index = bases.length >> 1;
    const offset = bases[index];
    if (offset === undefined) return this.#holdsBetween(from, to);
    const middle = await this.#baseAt(offset);
    const earlier = await this.#search(from, middle, bases.slice(0, index));
    return [...earlier, ...(await this.#search(middle, to, bases.slice(index + 1)))];
  }

  async #holdsBetween(from: Point, to: Point): Promise<Hold[]> {
    const holds: Hold[] = [];
    let before = from;
    for await (const point of this.#pointsAfter(from, to.endOffset)) {
      for (const [name, position] of point.cursors === before.cursors ? [] : point.cursors) {
        if (isProtected(name) && position < (before.cursors.get(name) ?? Infinity))
          holds.push({ offset: before.endOffset, position });
      }
      before = point;
    }
    return holds;
  }

  /** The point after each batch up to `end`. */
  async *#pointsAfter(from: Point, end: number): AsyncGenerator<Point, void> {
    const { history, clock, signal } = this.#context;
    const nextTurn = () => new Promise<void>((resolve) => clock.soon(resolve));
    let { cursors } = from;
    for (let offset = from.endOffset; offset < end;) {
      signal.throwIfAborted();
      const page = await history.read(offset, pageBytes, end);
      const batch = new BatchReader(page.bytes);
      for (let count = 1; !batch.isAtEnd; batch.advance(), count += 1) {
        assert(batch.checkHeader() === undefined, 'a page holds complete batches');
        if (batch.kind === 'cursor') cursors = withCursor(cursors, batch.body());
        yield { endOffset: batchEnd(batch), lastTimeMs: batch.timeMs, cursors };
        if (count % batchesPerTurnMax === 0) await nextTurn();
      }
      offset = page.next;
      await nextTurn();
    }
  }

  async #baseAt(offset: number): Promise<Point> {
    const bytes = await this.#context.history.base(offset);
    return pointOf(decodeBase(bytes, `the base at offset ${offset}`));
  }
}

export function lowestProtected(cursors: Cursors): number {
  return Math.min(...[...cursors].flatMap(([name, offset]) => (isProtected(name) ? [offset] : [])));
}

/** A state changes with the next batch. */
function pointOf({ endOffset, lastTimeMs, cursors }: Point): Point {
  return { endOffset, lastTimeMs, cursors };
}

/** The names of the protected cursors and their tombstones. */
function ownersIn({ cursors }: Point): string[] {
  return [...cursors.keys()].filter((name) => isProtected(name) || isTombstoneName(name));
}

function hasSameOwners(one: Point, other: Point): boolean {
  const names = ownersIn(one);
  return names.length === ownersIn(other).length && names.every((name) => other.cursors.has(name));
}
