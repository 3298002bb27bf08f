/**
 * Machine version 8: the cursors of a feed's consumers, with their leases. They follow the rules of a log's cursors
 * (docs/internals/format.md#consumers), except that a lease is in the state, and is measured in the log's time.
 *
 * A holder that has nothing to read writes nothing, so its lease has no end. The first waiting append gives it `leaseMs` from
 * its own time, which is no less than any renewal that found nothing to read has promised. A standby that doubts such a holder
 * challenges it, and the holder must then write within `leaseMs`. A new term also gives the holder a full lease.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { ConsumerFailure, HoldCursorRequest } from '../../proto/cursor-lease.js';
import { withoutHolder } from '../../proto/cursor-lease.js';
import { lastTrimOf } from './feed-gaps.js';
import { entriesAfter } from './feed-index.js';
import { readPosition, withHorizon } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { feedOf } from './feeds.js';
import { Rejected } from './rejected.js';
import { dataPrefix } from './stream-record.js';

/** The cursors of a feed share one key, which every save rewrites. */
export const feedCursorsMax = 100;

export interface FeedLease {
  readonly session: number;
  /** The id of the command that acquired the cursor. It is 0 once an operator has moved the cursor. */
  readonly epoch: number;
  readonly process: string;
  readonly leaseMs: number;
  readonly endMs: number;
  readonly term: number;
  readonly isChallenged: boolean;
  /** Where an operator has moved a cursor with a checkpoint. It moves forward only once the holder has moved the checkpoint. */
  readonly movedTo?: string;
}

export interface FeedCursor {
  readonly name: string;
  readonly position: string;
  readonly hasCheckpoint: boolean;
  /** The earlier holders in a row that have ended at this position without a release. */
  readonly crashes: number;
  readonly lease?: FeedLease | undefined;
  /** Its offset is the position of the entry. */
  readonly failure?: ConsumerFailure<string> | undefined;
}

export type FeedHold = Omit<HoldCursorRequest<string>, 'name' | 'clusterId' | 'waitMs'>;

export type CursorChange =
  | { readonly action: 'hold'; readonly request: FeedHold }
  | { readonly action: 'remove' }
  | {
      /** `create` changes no cursor that exists. */
      readonly action: 'create' | 'set';
      readonly position: string;
      /** Gives the position the present horizon of the feed (feed-gaps.ts). */
      readonly skipsTrimmed: boolean;
      readonly expect?: string | undefined;
    };

export type FeedCursorCommand = CursorChange & {
  readonly op: 'cursor';
  readonly prefix: string;
  readonly name: string;
};

interface CursorStep {
  readonly store: KeyValues;
  readonly id: number;
  readonly timeMs: number;
  readonly term: number;
}

const noCursors: readonly FeedCursor[] = [];
const cursorsKey = (feed: Pick<Feed, 'id'>): string => `${dataPrefix(feed.id)}c`;

export function cursorsOf(store: KeyValues, feed: Feed): readonly FeedCursor[] {
  return rawOf(store).shared<FeedCursor[]>(cursorsKey(feed))?.value ?? noCursors;
}

/** The time of the first append after the cursor, whether it still exists or not. Undefined if there is none. */
export function waitingSinceMs(
  store: KeyValues,
  feed: Feed,
  cursor: FeedCursor,
): number | undefined {
  const { place } = readPosition(cursor.position);
  if ('path' in place) return feed.firstMs ?? feed.timeMs;
  return entriesAfter(store, feed, place).next().value?.timeMs;
}

/** When another session may acquire the cursor. `sinceMs` is the result of `waitingSinceMs`. */
export function leaseEndOf({ lease }: FeedCursor, sinceMs: number | undefined): number {
  if (lease === undefined) return -Infinity;
  if (lease.isChallenged) return lease.endMs;
  return Math.max(lease.endMs, (sinceMs ?? Infinity) + lease.leaseMs);
}

export function applyFeedCursor(step: CursorStep, command: FeedCursorCommand): void {
  const { store } = step;
  const { prefix, name } = command;
  const feed = feedOf(store, prefix);
  if (feed === undefined) throw new Rejected('STREAM_NOT_FOUND', `'${prefix}' has no feed`);
  const cursors = cursorsOf(store, feed);
  const found = cursors.find((each) => each.name === name);
  const next = changed(step, feed, found, command);
  if (next === found) return;
  const others = cursors.filter((each) => each !== found);
  if (others.length >= feedCursorsMax) {
    throw new Rejected(
      'RESOURCE_EXHAUSTED',
      `the feed of '${prefix}' has reached its limit of ${feedCursorsMax} consumers; remove one with 'loglog cursors remove'`,
    );
  }
  if (next === undefined && others.length === 0) store.delete(cursorsKey(feed));
  else store.set(cursorsKey(feed), next === undefined ? others : [...others, next]);
}

function changed(
  step: CursorStep,
  feed: Feed,
  cursor: FeedCursor | undefined,
  command: FeedCursorCommand,
): FeedCursor | undefined {
  if (command.action === 'remove') return undefined;
  if (command.action === 'hold') return cursor && held(step, feed, cursor, command.request);
  const { name, action, expect, skipsTrimmed } = command;
  if (action === 'create' && cursor !== undefined) return cursor;
  if (expect !== undefined && expect !== cursor?.position)
    throw new Rejected('CONDITION_FAILED', `cursor ${name} has moved meanwhile`);
  const horizon = lastTrimOf(step.store, feed);
  const position = skipsTrimmed ? withHorizon(command.position, horizon) : command.position;
  if (cursor === undefined) return { name, position, hasCheckpoint: false, crashes: 0 };
  const isHeld = leaseEndOf(cursor, waitingSinceMs(step.store, feed, cursor)) > step.timeMs;
  if (cursor.hasCheckpoint && !isHeld)
    throw new Rejected('CONDITION_FAILED', withoutHolder(`cursor ${name}`).message);
  const lease =
    isHeld && cursor.lease ? { ...challenged(step, cursor.lease), epoch: 0 } : undefined;
  const moved = { ...cursor, position, crashes: 0, lease, failure: undefined };
  if (!cursor.hasCheckpoint || lease === undefined) return moved;
  // Trims that the checkpoint has not passed stay held until it has followed.
  const waitsAt = position < cursor.position ? position : cursor.position;
  return { ...moved, position: waitsAt, lease: { ...lease, movedTo: position } };
}

function challenged({ timeMs, term }: CursorStep, lease: FeedLease): FeedLease {
  return { ...lease, term, endMs: timeMs + lease.leaseMs, isChallenged: true };
}

function held(step: CursorStep, feed: Feed, cursor: FeedCursor, request: FeedHold): FeedCursor {
  const { session, leaseMs, process = '', epoch, release = false, hasCheckpoint = false } = request;
  const [{ id, timeMs, term }, { lease }] = [step, cursor];
  const renewed = {
    session,
    epoch: id,
    process,
    leaseMs,
    endMs: timeMs + leaseMs,
    term,
    isChallenged: false,
  };
  const isOwn = lease?.session === session;
  if (isOwn && lease.epoch > 0 && (epoch ?? lease.epoch) === lease.epoch)
    return continued(cursor, { ...renewed, epoch: lease.epoch }, request);
  if (release) return isOwn ? { ...cursor, lease: undefined } : cursor;
  if (epoch !== undefined) return cursor;
  const sinceMs = waitingSinceMs(step.store, feed, cursor);
  if (lease !== undefined && !isOwn) {
    const endMs = leaseEndOf(cursor, sinceMs);
    if (endMs === Infinity || (endMs <= timeMs && lease.term !== term))
      return { ...cursor, lease: challenged(step, lease) };
    if (endMs > timeMs) return cursor;
  }
  const hasCrashed = lease !== undefined && lease.epoch > 0 && sinceMs !== undefined;
  const crashes = hasCrashed ? cursor.crashes + 1 : 0;
  // A holder that cannot move its checkpoint returns only after its lease.
  const position = (isOwn && lease.endMs > timeMs ? lease.movedTo : undefined) ?? cursor.position;
  return { ...cursor, position, hasCheckpoint, crashes, lease: renewed };
}

/** Serves the holder. A move from another position only renews the lease. */
function continued(cursor: FeedCursor, lease: FeedLease, request: FeedHold): FeedCursor {
  const { move, release = false, epoch } = request;
  // A failure outlasts its reporter, until the first renewal of the next holder.
  const failure = epoch === undefined ? cursor.failure : request.failure;
  if (move !== undefined && move.expect !== cursor.position) return { ...cursor, lease, failure };
  const position = move?.offset ?? cursor.position;
  const crashes = release || position !== cursor.position ? 0 : cursor.crashes;
  return { ...cursor, position, crashes, lease: release ? undefined : lease, failure };
}
