/** What a gateway knows of the consumers of a feed (state/feed-cursors.ts), for themselves and for operators. */
import { rawOf } from '../../machine/store/key-values.js';
import { crashReason, leaseMsMax, leaseMsMin, reportLengthMax } from '../../proto/cursor-lease.js';
import type { FeedConsumer, FeedSummary } from '../../proto/feed-summary.js';
import { ColdData } from '../state/extents.js';
import type { FeedCursor, FeedCursorCommand } from '../state/feed-cursors.js';
import { cursorsOf, leaseEndOf, waitingSinceMs } from '../state/feed-cursors.js';
import type { NewEntry, StoredEntry } from '../state/feed-entries.js';
import { entriesIn, pathOf } from '../state/feed-entries.js';
import { lastTrimOf } from '../state/feed-gaps.js';
import {
  indexPageBytes,
  pageAt,
  pageBefore,
  pageKey,
  pagePrefix,
  pagesEnd,
} from '../state/feed-index.js';
import type { Place } from '../state/feed-positions.js';
import { isAfter, isPosition, readPosition } from '../state/feed-positions.js';
import { walkForward } from '../state/feed-walks.js';
import type { Feed } from '../state/feeds.js';
import { Rejected } from '../state/rejected.js';
import { nameBytesMax } from '../state/stream-limits.js';
import { FeedView, onFeed } from './feed-view.js';
import type { Gateway } from './gateway.js';

/** The search for a consumer's next entry gives up after so many removed ones. */
const searchedMax = 1024;

/** What a consumer needs to decide whether it has to write. */
export interface FeedCursorState {
  readonly cursor: FeedCursor;
  /** Whether no append follows the cursor. */
  readonly isIdle: boolean;
  /** For an idle holder that is not challenged, it is the length of its lease. */
  readonly leaseLeftMs: number;
  /** Whether the lease has no end until it is challenged. */
  readonly isEndless: boolean;
}

type Ahead = Pick<FeedConsumer, 'next' | 'afterGap'>;

export function cursorStateOf(
  gateway: Gateway,
  feed: Feed,
  name: string,
): FeedCursorState | undefined {
  const cursor = cursorsOf(gateway.store, feed).find((each) => each.name === name);
  if (cursor === undefined) return undefined;
  const sinceMs = waitingSinceMs(gateway.store, feed, cursor);
  const leftMs = leaseEndOf(cursor, sinceMs) - gateway.parts.time.nowMs;
  const leaseLeftMs = Math.max(0, Math.ceil(Math.min(leftMs, cursor.lease?.leaseMs ?? 0)));
  return { cursor, isIdle: sinceMs === undefined, leaseLeftMs, isEndless: leftMs === Infinity };
}

export function summaryOf(gateway: Gateway, feed: Feed): FeedSummary {
  const { prefix, timeMs, indexedTo } = feed;
  const consumers = cursorsOf(gateway.store, feed).flatMap(({ name }) => {
    const state = cursorStateOf(gateway, feed, name);
    return state === undefined ? [] : consumerOf(gateway, feed, state);
  });
  const indexBytes = bytesAfter(gateway, feed, { path: '', end: 0 });
  consumers.sort((one, other) => (one.name < other.name ? -1 : 1));
  return { prefix, timeMs, indexBytes, isIndexing: indexedTo !== undefined, consumers };
}

function consumerOf(gateway: Gateway, feed: Feed, state: FeedCursorState): FeedConsumer {
  const { cursor, leaseLeftMs } = state;
  const { name, position, hasCheckpoint, crashes, lease } = cursor;
  const ahead = aheadOf(new FeedView(gateway, feed.prefix, gateway.parts.cold.cached), position);
  const isWaiting = ahead !== undefined;
  const sinceMs = ahead?.next?.timeMs ?? waitingSinceMs(gateway.store, feed, cursor);
  const crash = crashes > 0 &&
    ahead?.next && { offset: ahead.next.position, attempts: crashes, error: crashReason(crashes) };
  const failure = isCurrent(cursor.failure, ahead) ? cursor.failure : crash;
  return {
    name,
    position,
    lagBytes: isWaiting ? Math.max(1, bytesAfter(gateway, feed, readPosition(position).place)) : 0,
    oldestWaitMs: isWaiting
      ? Math.max(0, Math.round(gateway.parts.time.nowMs - (sinceMs ?? Infinity)))
      : 0,
    ...(lease && leaseLeftMs > 0 && { holder: { process: lease.process, leaseLeftMs } }),
    ...(failure && { failure }),
    ...ahead,
    hasCheckpoint,
    isMoving: hasCheckpoint && lease?.epoch === 0,
  };
}

/** A failure outlasts its reporter, and the append that has caused it may have been deleted since. */
function isCurrent(failure: FeedCursor['failure'], ahead: Ahead | undefined): boolean {
  if (failure === undefined || failure.isGeneral === true) return failure !== undefined;
  if (ahead?.next === undefined) return ahead !== undefined;
  return !isAfter(readPosition(ahead.next.position).place, readPosition(failure.offset).place);
}

/** Undefined if nothing follows the position. The result is empty if the search has given up. */
function aheadOf(view: FeedView, position: string): Ahead | undefined {
  const { place: start, horizon } = readPosition(position);
  let left = searchedMax;
  try {
    for (const { place, entry, trim = 0 } of walkForward(view, start)) {
      if (trim > horizon)
        return { afterGap: view.positions.format(start, lastTrimOf(view.store, view.feed)) };
      if (entry !== undefined)
        return {
          next: {
            path: pathIn(entry),
            position: view.positions.format(place, horizon),
            timeMs: entry.timeMs,
          },
        };
      if ((left -= 1) === 0) return {};
    }
    return undefined;
  } catch (error) {
    if (error instanceof ColdData) return {};
    throw error;
  }
}

function pathIn(entry: StoredEntry | NewEntry): string {
  return 'path' in entry ? entry.path : pathOf(entry);
}

/** It reads only the first and the last page, and counts the others as full. */
function bytesAfter({ store }: Gateway, feed: Feed, place: Place): number {
  const next = 'path' in place ? pagePrefix(feed) : `${pageKey(feed, place)}\0`;
  const [first, last] = [pageBefore(store, feed, next), pageBefore(store, feed, pagesEnd(feed))];
  const entries = first === undefined ? [] : entriesIn(pageAt(store, first));
  const rest = entries.reduce(
    (sum, each) => sum + (isAfter(each, place) ? each.nextAt - each.at : 0),
    0,
  );
  if (last === undefined || last === first) return rest;
  const pages = rawOf(store).index.count(next, pagesEnd(feed));
  return rest + (pages - 1) * indexPageBytes + pageAt(store, last).length;
}

/** Throws unless the change is within its limits, and this history of the feed has its position. */
export async function checkCursorChange(
  gateway: Gateway,
  command: FeedCursorCommand,
): Promise<void> {
  const { prefix, name } = command;
  const {
    move,
    failure,
    process: label = '',
    leaseMs = leaseMsMin,
  } = command.action === 'hold' ? command.request : {};
  const position = 'position' in command ? command.position : move?.offset;
  const isValid =
    Buffer.byteLength(name) <= nameBytesMax &&
    leaseMs >= leaseMsMin &&
    leaseMs <= leaseMsMax &&
    Math.max(label.length, failure?.error.length ?? 0) <= reportLengthMax &&
    [position, failure?.offset].every((each) => each === undefined || isPosition(each));
  if (!isValid)
    throw new Rejected(
      'INVALID_ARGUMENT',
      'the change of a cursor exceeds a limit, or has an invalid position',
    );
  if (position !== undefined) await onFeed(gateway, prefix, (view) => view.placeOf(position));
}
