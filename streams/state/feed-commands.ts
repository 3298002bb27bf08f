/** Adds and removes feeds. A feed requires one log, so it excludes sharding. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { Feed } from './feeds.js';
import { feedChange, feedOf, feedsIn, feedsKey } from './feeds.js';
import { spellingStarts } from './groups.js';
import { Rejected } from './rejected.js';
import { removeAllData } from './removal.js';
import type { StampSource } from './stamps.js';
import type { FeedCommand, Route } from './stream-command.js';
import { streamKey } from './stream-record.js';

/** The number of feeds is limited because every append is compared with each prefix. */
export const feedsMax = 64;

interface FeedStep {
  readonly store: KeyValues;
  readonly id: number;
  readonly timeMs: number;
  readonly changed: string[];
  readonly stamps: StampSource | undefined;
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
    return removeAllData(store, found.id);
  }
  checkNewFeed(feeds, routes, prefix);
  const hasEarlier = spellingStarts(prefix).some(
    (start) => rawOf(store).firstKey(streamKey(start)) !== undefined,
  );
  const backfill = hasEarlier && step.stamps !== undefined && { firstMs: timeMs, indexedTo: 0 };
  store.set(feedsKey, [...feeds, { prefix, id, timeMs, hasEarlier, ...backfill } satisfies Feed]);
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
