/**
 * Machine version 6: a feed orders the appends of all streams under a prefix. It stores no data, only an index.
 *
 * | key                   | value                                                                  |
 * | --------------------- | ---------------------------------------------------------------------- |
 * | `feeds`               | every `Feed`                                                           |
 * | `data/FEED/p/COMMAND` | a page of the index, from this command on (feed-index.ts)              |
 * | `data/FEED/s/ID/PATH` | for a stream in the index, its tail before the first indexed append    |
 * | `data/FEED/g`         | the number of removed appends that are indexed (feed-compaction.ts)    |
 * | `compact/FEED`        | while the index is being compacted, the key at which that continues    |
 *
 * FEED is an id like that of a stream, so the keys of a removed feed are swept like a stream's data. A path is part of a key,
 * because all keys are in memory. Adding a feed scans nothing: readers take the earlier appends from the streams themselves.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { covers, spellingStarts } from './groups.js';
import { Rejected } from './rejected.js';
import { removeAllData } from './removal.js';
import type { FeedCommand, Route } from './stream-command.js';
import { dataPrefix, padded, streamKey } from './stream-record.js';

/** The number of feeds is limited because every append is compared with each prefix. */
export const feedsMax = 64;

const feedsKey = 'feeds';
const noFeeds: readonly Feed[] = [];

export interface Feed {
  /** In canonical spelling. */
  readonly prefix: string;
  /** The id of the command that added the feed. Streams with a lower one may have earlier appends. */
  readonly id: number;
  readonly timeMs: number;
  /** False if no stream can have earlier appends, which saves readers a pass over all streams. */
  readonly hasEarlier: boolean;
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

export const compactionPrefix = 'compact/';
export const compactionKey = (feed: Feed): string => compactionPrefix + padded(feed.id);

export const memberPrefix = (feed: Feed, id: number): string =>
  `${dataPrefix(feed.id)}s/${padded(id)}/`;

/** Undefined if the index has no append of the stream, or the stream has been swept. */
export function memberPath(store: KeyValues, feed: Feed, id: number): string | undefined {
  const prefix = memberPrefix(feed, id);
  return rawOf(store).firstKey(prefix)?.slice(prefix.length);
}

interface FeedStep {
  readonly store: KeyValues;
  readonly id: number;
  readonly timeMs: number;
  readonly changed: string[];
}

/** Idempotent. */
export function applyFeed(step: FeedStep, command: FeedCommand, routes: readonly Route[]): void {
  const { store, id, timeMs } = step;
  const { prefix, exists } = command;
  const [feeds, found] = [feedsIn(store), feedOf(store, prefix)];
  if (exists === (found !== undefined)) return;
  step.changed.push(feedChange(prefix));
  if (found !== undefined) {
    const others = feeds.filter((feed) => feed.id !== found.id);
    if (others.length === 0) store.delete(feedsKey);
    else store.set(feedsKey, others);
    store.delete(compactionKey(found));
    return removeAllData(store, found.id);
  }
  checkNewFeed(feeds, routes, prefix);
  const hasEarlier = spellingStarts(prefix).some(
    (start) => rawOf(store).firstKey(streamKey(start)) !== undefined,
  );
  store.set(feedsKey, [...feeds, { prefix, id, timeMs, hasEarlier } satisfies Feed]);
}

function checkNewFeed(feeds: readonly Feed[], routes: readonly Route[], prefix: string): void {
  const route = routes.find((each) => overlap(each.prefix, prefix));
  if (route !== undefined) {
    throw new Rejected(
      'STREAM_CONFLICT',
      `a feed of '${prefix}' would include the sharded prefix '${route.prefix}', whose logs have no common order; use a prefix that is not sharded`,
    );
  }
  if (feeds.length < feedsMax) return;
  throw new Rejected(
    'RESOURCE_EXHAUSTED',
    `the limit of ${feedsMax} feeds is reached; remove one with feed.remove(), or use a feed with a shorter prefix`,
  );
}

/** Throws STREAM_CONFLICT if sharding the prefix would move streams of a feed to other logs. */
export function checkNoFeed(store: KeyValues, prefix: string): void {
  const feed = feedsIn(store).find((each) => overlap(each.prefix, prefix));
  if (feed === undefined) return;
  throw new Rejected(
    'STREAM_CONFLICT',
    `cannot shard '${prefix}' because '${feed.prefix}' has a feed, which requires one log; use another prefix, or call feed.remove()`,
  );
}

export function overlap(one: string, other: string): boolean {
  return one.startsWith(other) || other.startsWith(one);
}
