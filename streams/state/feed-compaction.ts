/**
 * Removes the index entries of appends that no longer exist. Readers skip such entries, so this only frees space.
 *
 * The sweep counts the appends in the chunks that it removes. When they amount to a quarter of the index, a pass rewrites all
 * pages, a few with each command. Its cost is therefore proportional to what has been removed.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import {
  entryAt,
  entryBytes,
  joinedEntriesMax,
  Members,
  pageAt,
  pageFrom,
  pagePrefix,
  storePage,
} from './feed-index.js';
import type { Feed } from './feeds.js';
import { compactionKey, feedsIn, memberPath, memberPrefix } from './feeds.js';
import { dataPrefix } from './stream-record.js';

/** The most pages that one command compacts. It adds at most one, so a pass ends. */
const pagesByCommandMax = 2;
const pagesBySweepMax = 16;

const garbageKey = (feed: Feed): string => `${dataPrefix(feed.id)}g`;

/** The sweep has removed this many appends of a stream. With `isComplete`, nothing of the stream remains. */
export function noteSwept(store: KeyValues, id: number, count: number, isComplete: boolean): void {
  for (const feed of feedsIn(store)) {
    const path = memberPath(store, feed, id);
    if (path === undefined) continue;
    if (isComplete) store.delete(memberPrefix(feed, id) + path);
    if (count === 0) continue;
    store.set(garbageKey(feed), (store.get<number>(garbageKey(feed)) ?? 0) + count);
    beginIfDue(store, feed);
  }
}

function beginIfDue(store: KeyValues, feed: Feed): void {
  const garbage = store.get<number>(garbageKey(feed));
  if (garbage === undefined || store.has(compactionKey(feed))) return;
  const prefix = pagePrefix(feed);
  // The last page may be nearly empty.
  const fullPages = rawOf(store).index.count(prefix, `${prefix}:`) - 1;
  if (4 * garbage < fullPages * joinedEntriesMax) return;
  store.delete(garbageKey(feed));
  store.set(compactionKey(feed), prefix);
}

/** Continues the pass of one feed, if there is any. */
export function compactFeed(store: KeyValues, isSweepCommand: boolean): void {
  const pagesMax = isSweepCommand ? pagesBySweepMax : pagesByCommandMax;
  const feed = feedsIn(store).find((each) => store.has(compactionKey(each)));
  if (feed === undefined) return;
  const members = new Members(store, feed);
  let key = pageFrom(store, feed, store.get<string>(compactionKey(feed)) ?? '');
  for (let left = pagesMax; key !== undefined; key = pageFrom(store, feed, `${key}\0`)) {
    if (left === 0) return store.set(compactionKey(feed), key);
    left -= 1;
    const page = pageAt(store, key);
    const kept: Buffer[] = [];
    for (let at = 0; at < page.length; at += entryBytes)
      if (members.of(entryAt(page, at))) kept.push(page.subarray(at, at + entryBytes));
    store.delete(key);
    if (kept.length > 0) storePage(store, feed, key, ownedCopy(Buffer.concat(kept)));
  }
  store.delete(compactionKey(feed));
  beginIfDue(store, feed);
}
