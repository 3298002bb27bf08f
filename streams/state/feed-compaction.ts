/**
 * Removes the index entries of appends that no longer exist. Readers skip such entries, but they take space, and may have a copy
 * of deleted data. Those of trimmed appends leave markers (feed-gaps.ts).
 *
 * The sweep reports the chunks that it removes. A pass then examines all pages, a few with each command. It begins when the
 * removed appends amount to a quarter of the index, or else after a delay that is proportional to the index. Passes therefore
 * take a bounded share of the writes and of the time.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { NewEntry, StoredEntry } from './feed-entries.js';
import { bytesOf, encodeEntries, entriesIn, entryHeadBytes, pathOf } from './feed-entries.js';
import { noteCompacted } from './feed-gaps.js';
import {
  indexPageBytes,
  joinPage,
  Members,
  pageAt,
  pageBefore,
  pageFrom,
  pagePrefix,
  pagesEnd,
} from './feed-index.js';
import { indexDigits } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { feedsIn, memberKey } from './feeds.js';
import type { StampSource } from './stamps.js';
import { dataPrefix } from './stream-record.js';

/** About a hundred times as long as examining a page takes. */
const delayMsPerPage = 20;

/** The most pages of a feed that one command examines. An append also examines twice the pages that it adds, so a pass ends. */
const pagesByCommandMax = 2;
const pagesBySweepMax = 64;

/** Absent while the index has no entry of an append that has been swept. */
interface Compaction {
  /** An estimate of what has been swept since the last pass began. */
  readonly garbageBytes: number;
  /** When the next pass begins, if there is garbage. */
  readonly dueMs: number;
  /** During a pass, the key at which it continues. */
  readonly next?: string | undefined;
}

const compactionKey = (feed: Feed): string => `${dataPrefix(feed.id)}g`;

function compactionOf(store: KeyValues, feed: Feed): Compaction | undefined {
  return rawOf(store).shared<Compaction>(compactionKey(feed))?.value;
}

interface Step {
  readonly store: KeyValues;
  readonly timeMs: number;
  readonly stamps: StampSource | undefined;
}

/** The sweep has removed appends of a stream, whose entries take at most `bytes`. With `isComplete`, the stream is gone. */
export function noteSwept(
  { store, timeMs, stamps }: Step,
  id: number,
  sweptBytes: number,
  isComplete: boolean,
): void {
  // A stream whose data was all trimmed before may have left a marker.
  const bytes = isComplete && stamps !== undefined ? sweptBytes || entryHeadBytes : sweptBytes;
  for (const feed of feedsIn(store)) {
    const key = memberKey(store, feed, id);
    if (key === undefined) continue;
    if (isComplete) store.delete(key);
    if (bytes === 0) continue;
    // The last page may be nearly empty.
    const pages = rawOf(store).index.count(pagePrefix(feed), pagesEnd(feed)) - 1;
    const known = compactionOf(store, feed);
    const garbageBytes = (known?.garbageBytes ?? 0) + bytes;
    const delayMs = 4 * garbageBytes >= pages * indexPageBytes ? 0 : pages * delayMsPerPage;
    const dueMs = Math.min(known?.garbageBytes ? known.dueMs : Infinity, timeMs + delayMs);
    store.set(compactionKey(feed), { garbageBytes, dueMs, next: known?.next } satisfies Compaction);
  }
}

/** The log time from which a command has a page to examine. */
export function nextCompactionMs(store: KeyValues): number {
  return Math.min(...feedsIn(store).map((feed) => dueMsOf(compactionOf(store, feed))));
}

function dueMsOf(compaction: Compaction | undefined): number {
  return compaction?.next === undefined ? (compaction?.dueMs ?? Infinity) : 0;
}

/** Begins or continues the passes that are due. */
export function compactFeeds(
  { store, timeMs }: Step,
  isSweepCommand: boolean,
  addedPages: number,
): void {
  const pagesMax = isSweepCommand ? pagesBySweepMax : pagesByCommandMax + 2 * addedPages;
  for (const feed of feedsIn(store)) {
    const known = compactionOf(store, feed);
    if (known === undefined || dueMsOf(known) > timeMs) continue;
    const garbageBytes = known.next === undefined ? 0 : known.garbageBytes;
    const next = compactPages(store, feed, known.next ?? pagePrefix(feed), pagesMax);
    if (next === undefined && garbageBytes === 0) store.delete(compactionKey(feed));
    else
      store.set(compactionKey(feed), {
        garbageBytes,
        dueMs: known.dueMs,
        next,
      } satisfies Compaction);
  }
}

/** Whether the page has the entry of an append that no longer exists, a copy of the trimmed part of one, or an obsolete marker. */
export function hasRemovedData(store: KeyValues, feed: Feed, key: string): boolean {
  const members = new Members(store, feed);
  return entriesIn(pageAt(store, key)).some((entry) =>
    entry.trim === undefined
      ? !members.has(entry) || droppedPartOf(entry, members).some((byte) => byte !== 0)
      : members.trimOf(entry) === 0,
  );
}

/** Machine version 7: overwrites the copies of dropped data with zeros. Readers take a divided append from its stream. Any other key is ignored. */
export function blankPage(store: KeyValues, key: string): void {
  const feed = feedsIn(store).find((each) => key.startsWith(pagePrefix(each)));
  if (feed === undefined || !store.has(key)) return;
  const stored = pageAt(store, key);
  const page = Buffer.allocUnsafeSlow(stored.length);
  stored.copy(page);
  const members = new Members(store, feed);
  for (const entry of entriesIn(page)) droppedPartOf(entry, members).fill(0);
  rawOf(store).adopt(key, page);
}

/** A view of the entry's copy of data before the start of its stream. */
function droppedPartOf(entry: StoredEntry, members: Members): Buffer {
  const { page, dataAt, nextAt, end, length } = entry;
  const droppedBytes = Math.max(0, members.startOf(entry) - (end - length));
  return page.subarray(dataAt, Math.min(nextAt, dataAt + droppedBytes));
}

/** Examines one page outside a pass. Any other key is ignored. */
export function compactPage(store: KeyValues, key: string): void {
  const feed = feedsIn(store).find((each) => key.startsWith(pagePrefix(each)));
  if (feed !== undefined) compactPages(store, feed, key, 1);
}

/** Returns the key of the next page, if there is one. */
function compactPages(
  store: KeyValues,
  feed: Feed,
  from: string,
  pagesMax: number,
): string | undefined {
  const members = new Members(store, feed);
  let key = pageFrom(store, feed, from);
  for (let left = pagesMax; key !== undefined && left > 0; left -= 1) {
    const rest = compacted(store, feed, members, key);
    if (rest.length === 0 || joinPage(store, feed, key, rest)) {
      store.delete(key);
      // The markers on both sides of the seam may merge.
      const joined =
        entriesIn(rest)[0]?.trim === undefined ? undefined : pageBefore(store, feed, key);
      if (joined !== undefined) replacePage(store, joined, compacted(store, feed, members, joined));
    } else replacePage(store, key, rest);
    key = pageFrom(store, feed, `${key}\0`);
  }
  return key;
}

function replacePage(store: KeyValues, key: string, page: Buffer): void {
  if (page !== pageAt(store, key)) rawOf(store).adopt(key, page);
}

type Marker = NewEntry & { readonly trim: number };

/** The page itself if nothing changes. */
function compacted(store: KeyValues, feed: Feed, members: Members, key: string): Buffer {
  const page = pageAt(store, key);
  const entries = entriesIn(page);
  if (entries.every((entry) => members.has(entry))) return page;
  const kept: (StoredEntry | Marker)[] = [];
  for (const entry of entries) {
    if (members.has(entry)) kept.push(entry);
    else if (members.trimOf(entry) > 0) kept.push(markerAfter(kept, entry, members.trimOf(entry)));
  }
  const keptPlaces = new Set(kept.map(indexDigits));
  const last = entries.findLast((entry) => !keptPlaces.has(indexDigits(entry)));
  if (last?.check !== undefined) noteCompacted(store, feed, last);
  const pieces = kept.map((each) => ('data' in each ? encodeEntries([each]) : bytesOf(each)));
  return ownedCopy(Buffer.concat(pieces));
}

/**
 * Removes the markers at the end of `kept` that the new one stands for too. A marker of a later trim stays, or else it would
 * stop a reader between the two that has passed its gap.
 */
function markerAfter(kept: (StoredEntry | Marker)[], entry: StoredEntry, trim: number): Marker {
  let { stream } = entry;
  while ((kept.at(-1)?.trim ?? Infinity) <= trim) if (kept.pop()?.stream !== stream) stream = 0;
  return { ...entry, stream, trim, path: stream === 0 ? '' : pathOf(entry), data: undefined };
}
