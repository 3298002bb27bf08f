/**
 * Walks through a feed in either direction: the appends from before the feed, stream by stream, and then the index. A walk also
 * yields the places that it skips, so that its caller can bound the work and resume. It is valid until the store changes.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { StreamData } from './chunks.js';
import { chunksBackward, chunksBetween } from './chunks.js';
import type { IndexEntry, Member } from './feed-index.js';
import {
  entryAt,
  entryBytes,
  Members,
  pageAt,
  pageBefore,
  pageFrom,
  pageKey,
} from './feed-index.js';
import type { EarlierPlace, IndexPlace, Place } from './feed-positions.js';
import { feedStart, indexStart, isAfter } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { memberPrefix } from './feeds.js';
import { covers, spellingStarts } from './groups.js';
import type { StreamRecord } from './stream-record.js';
import { streamKey } from './stream-record.js';

export interface Walk {
  readonly store: KeyValues;
  readonly data: StreamData;
  readonly feed: Feed;
}

/** What remains of an append: a trim can divide one that is not JSON. */
export interface FeedAppend {
  readonly member: Member;
  readonly from: number;
  readonly to: number;
  readonly timeMs: number;
}

/** Yields the place after each append. */
export function* walkForward(
  walk: Walk,
  after: Place,
): Generator<{ readonly place: Place; readonly append?: FeedAppend | undefined }, void> {
  const { store, data, feed } = walk;
  if ('path' in after) {
    for (const member of earlierStreams(walk, after, false)) {
      const { path, stream } = member;
      const [first, last] = earlierRange(walk, member);
      let from = path === after.path ? Math.max(first, after.end) : first;
      if (from >= last) yield { place: { path, end: Number.MAX_SAFE_INTEGER } };
      for (const { ends } of chunksBetween(data, stream.id, from, last)) {
        for (const to of ends.filter((end) => end > from && end <= last)) {
          yield { place: { path, end: to }, append: { member, from, to, timeMs: feed.timeMs } };
          from = to;
        }
      }
    }
    yield { place: indexStart(feed) };
  }
  const members = new Members(store, feed);
  for (const entry of entriesAfter(walk, 'path' in after ? indexStart(feed) : after)) {
    const member = members.of(entry);
    const { position, length, timeMs } = entry;
    const from = Math.max(position, member?.stream.start ?? 0);
    yield { place: entry, append: member && { member, from, to: position + length, timeMs } };
  }
}

/** Yields the place before each append, and the start of the feed in the end. */
export function* walkBackward(
  walk: Walk,
  upTo: Place,
): Generator<{ readonly place: Place; readonly isAppend: boolean }, void> {
  const { store, data, feed } = walk;
  if ('command' in upTo) {
    const members = new Members(store, feed);
    let key = pageBefore(store, feed, pageKey(feed, upTo.command + 1));
    for (; key !== undefined; key = pageBefore(store, feed, key)) {
      const page = pageAt(store, key);
      for (let at = page.length - entryBytes; at >= 0; at -= entryBytes) {
        const entry = entryAt(page, at);
        if (isAfter(entry, upTo)) continue;
        yield { place: placeBefore(entry), isAppend: members.of(entry) !== undefined };
      }
    }
  }
  const limit = 'path' in upTo ? upTo : undefined;
  for (const member of earlierStreams(walk, limit, true)) {
    const { path, stream } = member;
    const [first, tail] = earlierRange(walk, member);
    const last = path === limit?.path ? Math.min(tail, limit.end) : tail;
    for (const { ends } of chunksBackward(data, stream.id, first, last)) {
      for (const end of ends.toReversed())
        if (end > first && end < last) yield { place: { path, end }, isAppend: true };
    }
    yield { place: { path, end: 0 }, isAppend: first < last };
  }
  yield { place: feedStart, isAppend: false };
}

/** The place after the last entry. */
export function feedEnd({ store, feed }: Walk): IndexPlace {
  const key = pageBefore(store, feed);
  if (key === undefined) return indexStart(feed);
  const page = pageAt(store, key);
  return entryAt(page, page.length - entryBytes);
}

/** The place before the first append at or after a time. Earlier appends count as made when the feed was added. */
export function placeSince(walk: Walk, timeMs: number): Place {
  if (timeMs <= walk.feed.timeMs) return feedStart;
  const firstFrom = (command: number): IndexEntry | undefined =>
    entriesAfter(walk, { command, number: 0 }).next().value ?? undefined;
  const end = feedEnd(walk);
  // The log's time never decreases, so the ids can be bisected.
  let [low, high] = [walk.feed.id, end.command + 1];
  while (low < high) {
    const middle = low + Math.floor((high - low) / 2);
    if ((firstFrom(middle)?.timeMs ?? Infinity) >= timeMs) high = middle;
    else low = middle + 1;
  }
  const first = firstFrom(low);
  return first === undefined ? end : placeBefore(first);
}

function placeBefore({ command, number }: IndexEntry): IndexPlace {
  return { command, number: number - 1 };
}

function* entriesAfter({ store, feed }: Walk, after: IndexPlace): Generator<IndexEntry, void> {
  const next = pageKey(feed, after.command + 1);
  let key = pageBefore(store, feed, next) ?? pageFrom(store, feed, next);
  for (; key !== undefined; key = pageFrom(store, feed, `${key}\0`)) {
    const page = pageAt(store, key);
    for (let at = 0; at < page.length; at += entryBytes) {
      const entry = entryAt(page, at);
      if (isAfter(entry, after)) yield entry;
    }
  }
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

/** What remains of a stream's own data from before the feed. What a fork has inherited belongs to its source. */
function earlierRange({ store, feed }: Walk, { path, stream }: Member): [number, number] {
  if (stream.id > feed.id || stream.isGone || !covers(feed, path)) return [0, 0];
  const tail = store.get<number>(memberPrefix(feed, stream.id) + path) ?? stream.tail;
  return [Math.max(stream.start, stream.source?.cut ?? 0), tail];
}
