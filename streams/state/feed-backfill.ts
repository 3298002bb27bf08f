/**
 * Machine version 8: indexes the stamped appends from before a feed. Their stamps may be tiered, so a gateway finds and sorts
 * them (service/feed-backfills.ts), and each of its commands adds the next ones.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { NewEntry, StoredEntry } from './feed-entries.js';
import { entriesIn, entryWith, pathOf } from './feed-entries.js';
import { addEntries, copiedBytesMax } from './feed-index.js';
import type { Feed } from './feeds.js';
import { feedChange, feedsIn, feedsKey, intactKey, memberKey } from './feeds.js';
import type { BackfillCommand } from './stream-command.js';
import { readBytes } from './stream-page.js';
import { activeStreamAt } from './stream-record.js';

interface BackfillStep {
  readonly store: KeyValues;
  /** Entries without data, in order. */
  readonly bytes: Buffer;
  readonly changed: string[];
}

/** A command has no effect unless it continues where the last one ended, so gateways may compete. */
export function applyBackfill(step: BackfillStep, command: BackfillCommand): void {
  const { store } = step;
  const feeds = feedsIn(store);
  const feed = feeds.find(({ id }) => id === command.feed);
  if (feed?.indexedTo !== command.from) return;
  const given = entriesIn(step.bytes);
  const entries = given.flatMap((entry) => remainderOf(store, feed, entry) ?? []);
  addEntries(store, feed, entries);
  const next: Feed = {
    ...feed,
    hasEarlier: command.hasUnstamped,
    firstMs: Math.min(feed.firstMs ?? feed.timeMs, given[0]?.timeMs ?? Infinity),
    indexedTo: command.to,
  };
  store.set(feedsKey, feeds.with(feeds.indexOf(feed), next));
  step.changed.push(feedChange(feed.prefix));
}

/** The stream may have been trimmed or removed since the gateway read it. */
function remainderOf(store: KeyValues, feed: Feed, entry: StoredEntry): NewEntry | undefined {
  const [path, { end }] = [pathOf(entry), entry];
  const stream = activeStreamAt(store, path);
  if (stream?.id !== entry.stream || stream.isGone || stream.start >= end) return undefined;
  const from = Math.max(stream.start, end - entry.length);
  if (memberKey(store, feed, stream.id) === undefined) store.set(intactKey(feed, stream.id), from);
  const isCopied = end - from <= copiedBytesMax(store);
  const data = isCopied ? readBytes(rawOf(store), stream, from, end) : undefined;
  return entryWith(entry, end - from, path, data);
}
