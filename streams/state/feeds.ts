/**
 * Machine version 6: a feed orders the appends of all streams under a prefix.
 *
 * | key                 | value                                                                   |
 * | ------------------- | ----------------------------------------------------------------------- |
 * | `feeds`             | every `Feed`                                                            |
 * | `data/FEED/p/PLACE` | a page of the index (feed-index.ts)                                     |
 * | `data/FEED/s/ID`    | for a stream in the index, the position of its first indexed append     |
 * | `data/FEED/t/ID`    | the same, in place of that key, once the stream is trimmed or removed   |
 * | `data/FEED/c`       | the cursors of its consumers (feed-cursors.ts)                          |
 * | `data/FEED/k`       | the number of the last trim (feed-gaps.ts)                              |
 * | `data/FEED/h`       | the last place whose entry compaction has removed (feed-gaps.ts)        |
 * | `data/FEED/g`       | the state of the index's compaction (feed-compaction.ts)                |
 *
 * All keys are in memory, so a reader learns without the disk that a stream is intact. FEED is an id like that of a stream, so
 * the keys of a removed feed are swept like a stream's data. Adding a feed scans nothing. The first reader has the earlier appends
 * indexed (feed-backfill.ts), and readers take those that have no stamp from the streams themselves.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { covers } from './groups.js';
import { dataPrefix, padded } from './stream-record.js';

export const feedsKey = 'feeds';
const noFeeds: readonly Feed[] = [];

export interface Feed {
  /** In canonical spelling. */
  readonly prefix: string;
  /** The id of the command that added the feed. Streams with a lower one may have earlier appends. */
  readonly id: number;
  readonly timeMs: number;
  /** False if the index has all appends, which saves readers a pass over all streams. */
  readonly hasEarlier: boolean;
  /** Machine version 8: set if the index includes appends from before the feed. None of them is older than this. */
  readonly firstMs?: number | undefined;
  /** Machine version 8: set until all those appends are indexed. The index has the ones before this place. */
  readonly indexedTo?: number | undefined;
}

export function feedsIn(store: KeyValues): readonly Feed[] {
  return rawOf(store).shared<Feed[]>(feedsKey)?.value ?? noFeeds;
}

export function feedOf(store: KeyValues, prefix: string): Feed | undefined {
  return feedsIn(store).find((feed) => feed.prefix === prefix);
}

export function feedsCovering(feeds: readonly Feed[], path: string): readonly Feed[] {
  return feeds.length === 0 ? feeds : feeds.filter((feed) => covers(feed, path));
}

/** What `Applied.changed` has when a feed has changed. No stream path contains a space. */
export function feedChange(prefix: string): string {
  return `feed ${prefix}`;
}

export const intactKey = (feed: Feed, id: number): string =>
  `${dataPrefix(feed.id)}s/${padded(id)}`;
const shortenedPrefix = (feed: Feed): string => `${dataPrefix(feed.id)}t/`;
const shortenedKey = (feed: Feed, id: number): string => shortenedPrefix(feed) + padded(id);

/** Whether any stream in the index is trimmed, or removed and not swept yet. */
export function hasShortened(store: KeyValues, feed: Feed): boolean {
  return rawOf(store).firstKey(shortenedPrefix(feed)) !== undefined;
}

/** Undefined if the index never had an append of the stream, or the stream has been swept. */
export function memberKey(store: KeyValues, feed: Feed, id: number): string | undefined {
  return [intactKey(feed, id), shortenedKey(feed, id)].find((key) => store.has(key));
}

/** The stream is being trimmed or removed. */
export function noteShortened(store: KeyValues, id: number): void {
  for (const feed of feedsIn(store)) {
    const position = store.get<number>(intactKey(feed, id));
    if (position === undefined) continue;
    store.delete(intactKey(feed, id));
    store.set(shortenedKey(feed, id), position);
  }
}
