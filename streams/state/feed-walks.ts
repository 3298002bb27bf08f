/**
 * Walks through a feed in either direction: the appends from before the feed, stream by stream, and then the index. A walk also
 * yields the places that it skips, so that its caller can bound the work and resume. It is valid until the store changes.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { StreamData } from './chunks.js';
import { chunksBackward, chunksBetween } from './chunks.js';
import type { NewEntry, StoredEntry } from './feed-entries.js';
import { entriesIn, entryWith, hasData, pathOf } from './feed-entries.js';
import { mayBeCompacted } from './feed-gaps.js';
import { entriesAfter, lastEntryOf, Members, pageAt, pageBefore, pageKey } from './feed-index.js';
import type { EarlierPlace, IndexPlace, Place, TimedPlace } from './feed-positions.js';
import { feedStart, indexStart, isAfter } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { memberKey } from './feeds.js';
import { covers, spellingStarts } from './groups.js';
import type { StreamRecord } from './stream-record.js';
import { isJson, offsetIdAt, streamKey, unstampedEnd } from './stream-record.js';

export interface Walk {
  readonly store: KeyValues;
  readonly data: StreamData;
  readonly feed: Feed;
}

export interface Visit {
  readonly place: Place;
  /** False if the visit has read a stream. */
  readonly isQuick: boolean;
}

export interface ForwardVisit extends Visit {
  /** The append before the place, if it exists. Only a stored entry has its data. */
  readonly entry?: StoredEntry | NewEntry | undefined;
  /** Set if bytes since the previous visit were trimmed, by a trim with at most this number. */
  readonly trim?: number | undefined;
}

interface Member {
  readonly path: string;
  readonly stream: StreamRecord;
}

/** Yields the place after each append. A trim can divide one that is not JSON, and the entry then describes its remainder. */
export function* walkForward(walk: Walk, after: Place): Generator<ForwardVisit, void> {
  const { store, feed } = walk;
  if ('path' in after) {
    for (const member of earlierStreams(walk, after, false))
      yield* earlierAppends(walk, member, after);
    yield { place: indexStart(feed), isQuick: true };
  }
  const members = new Members(store, feed);
  for (const entry of entriesAfter(store, feed, 'path' in after ? indexStart(feed) : after)) {
    const start = members.startOf(entry);
    const length = Math.min(entry.length, entry.end - start);
    if (length === entry.length && hasData(entry)) {
      yield { place: entry, entry, isQuick: start === 0 };
      continue;
    }
    const rest = length > 0 ? entryWith(entry, length, pathOf(entry), undefined) : undefined;
    yield { place: entry, entry: rest, trim: members.trimOf(entry), isQuick: false };
  }
}

function* earlierAppends(
  walk: Walk,
  member: Member,
  after: EarlierPlace,
): Generator<ForwardVisit, void> {
  const { path, stream } = member;
  const [first, last] = earlierRange(walk, member);
  let from = path === after.path ? Math.max(first, after.end) : first;
  const gapEnd = Math.min(first, last);
  if (gapEnd > Math.max(stream.source?.cut ?? 0, path === after.path ? after.end : 0))
    yield { place: { path, end: gapEnd }, trim: stream.trim, isQuick: true };
  if (from >= last) yield { place: { path, end: Number.MAX_SAFE_INTEGER }, isQuick: false };
  const { timeMs } = indexStart(walk.feed);
  const shared = {
    command: 0,
    number: 0,
    timeMs,
    stream: stream.id,
    isJson: isJson(stream.contentType),
    check: undefined,
    path,
    data: undefined,
  };
  for (const { ends } of chunksBetween(walk.data, stream.id, from, last)) {
    for (const end of ends.filter((each) => each > from && each <= last)) {
      const entry = { ...shared, offsetId: offsetIdAt(stream, end), end, length: end - from };
      yield { place: { path, end }, entry, isQuick: false };
      from = end;
    }
  }
}

/** Yields the place before each append, and the start of the feed in the end. */
export function* walkBackward(
  walk: Walk,
  upTo: Place,
): Generator<Visit & { readonly isAppend: boolean }, void> {
  const { store, data, feed } = walk;
  if ('command' in upTo) {
    const members = new Members(store, feed);
    for (const entry of entriesUpTo(walk, upTo)) {
      const start = members.startOf(entry);
      yield { place: placeBefore(entry), isAppend: start < entry.end, isQuick: start === 0 };
    }
  }
  const limit = 'path' in upTo ? upTo : undefined;
  for (const member of earlierStreams(walk, limit, true)) {
    const { path, stream } = member;
    const [first, tail] = earlierRange(walk, member);
    const last = path === limit?.path ? Math.min(tail, limit.end) : tail;
    for (const { ends } of chunksBackward(data, stream.id, first, last)) {
      for (const end of ends.toReversed())
        if (end > first && end < last)
          yield { place: { path, end }, isAppend: true, isQuick: true };
    }
    yield { place: { path, end: 0 }, isAppend: first < last, isQuick: false };
  }
  yield { place: feedStart, isAppend: false, isQuick: true };
}

/** The place after the last entry. */
export function feedEnd({ store, feed }: Walk): TimedPlace {
  return lastEntryOf(store, feed) ?? indexStart(feed);
}

/** The place before the first append at or after a time. Those that the index lacks count as made at its start. */
export function placeSince(walk: Walk, timeMs: number): Place {
  const start = indexStart(walk.feed);
  if (timeMs <= start.timeMs) return feedStart;
  const firstFrom = (command: number): StoredEntry | undefined =>
    entriesAfter(walk.store, walk.feed, { command, number: 0 }).next().value;
  const end = feedEnd(walk);
  // The log's time never decreases, so the ids can be bisected.
  let [low, high] = [start.command, end.command + 1];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if ((firstFrom(middle)?.timeMs ?? Infinity) >= timeMs) high = middle;
    else low = middle + 1;
  }
  const first = firstFrom(low);
  return first === undefined ? end : placeBefore(first);
}

/** Whether the place was issued in a history that the index lacks, after the data directories were reverted to copies. */
export function isLostPlace(walk: Walk, place: TimedPlace): boolean {
  const [last] = entriesUpTo(walk, place);
  // A read that resumed at the place would skip an append that was made later.
  if (last !== undefined && last.timeMs > place.timeMs) return true;
  if (place.check === undefined) return false;
  if (last !== undefined && !isAfter(place, last)) return last.check !== place.check;
  return !mayBeCompacted(walk.store, walk.feed, place);
}

function placeBefore({ command, number, timeMs }: StoredEntry): TimedPlace {
  return { command, number: number - 1, timeMs };
}

/** From the newest to the oldest. */
export function* entriesUpTo(
  { store, feed }: Walk,
  upTo: IndexPlace,
): Generator<StoredEntry, void> {
  let key = pageBefore(store, feed, `${pageKey(feed, upTo)}\0`);
  for (; key !== undefined; key = pageBefore(store, feed, key))
    for (const entry of entriesIn(pageAt(store, key)).reverse())
      if (!isAfter(entry, upTo)) yield entry;
}

/** The streams that the feed may cover, in the order of their paths, from that of `place` on. */
function* earlierStreams(
  { store, feed }: Walk,
  place: EarlierPlace | undefined,
  reverse: boolean,
): Generator<Member, void> {
  if (!feed.hasEarlier) return;
  const starts = spellingStarts(feed.prefix);
  const key = place && streamKey(place.path);
  const bound = reverse ? { to: key && `${key}\0` } : { from: key };
  for (const start of reverse ? starts.reverse() : starts) {
    const range = { prefix: streamKey(start), reverse, ...bound };
    for (const [found, stream] of store.entries<StreamRecord>(range))
      yield { path: found.slice(streamKey('').length), stream };
  }
}

/** What remains of a stream's own data that the index lacks. What a fork has inherited belongs to its source. */
function earlierRange({ store, feed }: Walk, { path, stream }: Member): [number, number] {
  if (stream.id > feed.id || stream.isGone || !covers(feed, path)) return [0, 0];
  const first = Math.max(stream.start, stream.source?.cut ?? 0);
  if (feed.firstMs !== undefined) return [first, unstampedEnd(stream)];
  const key = memberKey(store, feed, stream.id);
  return [first, (key === undefined ? undefined : store.get<number>(key)) ?? stream.tail];
}
