/**
 * Machine version 8: a reader of a feed must not pass an append that was trimmed under it.
 *
 * Every trim under a feed has a number, which only grows. A stream has that of its last trim, and a feed that of the last
 * trim of any of its streams. The feed's number at the beginning of a read is the read's horizon: the read skips what was trimmed
 * up to then, and fails at a later gap. Its positions have the horizon until they have passed all those earlier trims.
 *
 * Compaction replaces the entry of a trimmed append with a marker, which has the number and no data. Adjacent markers merge.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { IndexPlace } from './feed-positions.js';
import { isAfter, trimsPerMs } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { feedsCovering, feedsIn } from './feeds.js';
import { dataPrefix } from './stream-record.js';

const lastTrimKey = (feed: Feed): string => `${dataPrefix(feed.id)}k`;
const removedKey = (feed: Feed): string => `${dataPrefix(feed.id)}h`;

/** It is 0 before the first trim. */
export function lastTrimOf(store: KeyValues, feed: Feed): number {
  return store.get<number>(lastTrimKey(feed)) ?? 0;
}

/** Returns the number of a new trim of the stream. Undefined if no feed covers it. */
export function noteTrim(store: KeyValues, path: string, timeMs: number): number | undefined {
  const feeds = feedsCovering(feedsIn(store), path);
  if (feeds.length === 0) return undefined;
  const trim = Math.max(timeMs * trimsPerMs, ...feeds.map((feed) => lastTrimOf(store, feed) + 1));
  for (const feed of feeds) store.set(lastTrimKey(feed), trim);
  return trim;
}

/** Whether compaction may have removed the entry at this place. Otherwise a position without an entry is from a lost history. */
export function mayBeCompacted(store: KeyValues, feed: Feed, place: IndexPlace): boolean {
  const [command, number] = store.get<[number, number]>(removedKey(feed)) ?? [0, 0];
  return !isAfter(place, { command, number });
}

/** Compaction has removed the entry of a stamped append. */
export function noteCompacted(store: KeyValues, feed: Feed, place: IndexPlace): void {
  if (!mayBeCompacted(store, feed, place))
    store.set(removedKey(feed), [place.command, place.number]);
}
