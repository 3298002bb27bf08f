/**
 * The index of a feed: one entry per append, in commit order, divided into pages. The key of a page has a place that no entry of
 * the page is before, and every entry of the previous page is.
 *
 * The entry of a small append has a copy of its data, so a replay reads the pages in order and no stream. Looking up each
 * append in its stream takes six times as long.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { NewEntry, StoredEntry } from './feed-entries.js';
import { encodeEntries, entryHeadBytes, pathOf } from './feed-entries.js';
import type { IndexPlace } from './feed-positions.js';
import { indexDigits } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { feedChange, feedsCovering, intactKey, memberKey } from './feeds.js';
import { isTiered } from './packing.js';
import type { StreamRecord } from './stream-record.js';
import { dataPrefix, isJson, offsetIdAt, streamAt } from './stream-record.js';

/** A page is longer only if a single entry is. Adding to the last page copies it. */
export const indexPageBytes = 16 * 2 ** 10;

/** The longest append that is copied. With tiering none is, because the index is not tiered. */
const copiedBytesMax = 2048;

export const pagePrefix = (feed: Feed): string => `${dataPrefix(feed.id)}p/`;
export const pageKey = (feed: Feed, place: IndexPlace): string =>
  pagePrefix(feed) + indexDigits(place);

/** It is above the key of every page, because a colon sorts after all digits. */
export const pagesEnd = (feed: Feed): string => `${pagePrefix(feed)}:`;

/** The key of the last page before `key`. */
export function pageBefore(store: KeyValues, feed: Feed, key: string): string | undefined {
  const found = rawOf(store).keyBefore(key);
  return found?.startsWith(pagePrefix(feed)) ? found : undefined;
}

/** The key of the first page at or after `key`. */
export function pageFrom(store: KeyValues, feed: Feed, key: string): string | undefined {
  const found = rawOf(store).index.next(key);
  return found?.startsWith(pagePrefix(feed)) ? found : undefined;
}

/** The caller must not modify the page. */
export function pageAt(store: KeyValues, key: string): Buffer {
  return rawOf(store).borrow(key) ?? Buffer.alloc(0);
}

/** Adds entries to the page before `key`. Returns false if they do not fit there. */
export function joinPage(store: KeyValues, feed: Feed, key: string, entries: Buffer): boolean {
  const previousKey = pageBefore(store, feed, key);
  if (previousKey === undefined) return false;
  const previous = pageAt(store, previousKey);
  if (previous.length + entries.length > indexPageBytes) return false;
  const joined = Buffer.allocUnsafeSlow(previous.length + entries.length);
  entries.copy(joined, previous.copy(joined));
  rawOf(store).adopt(previousKey, joined);
  return true;
}

/** Finds what has become of the streams of index entries, each once. It is valid until the store changes. */
export class Members {
  readonly #store: KeyValues;
  readonly #feed: Feed;
  readonly #starts = new Map<number, number>();

  constructor(store: KeyValues, feed: Feed) {
    this.#store = store;
    this.#feed = feed;
  }

  /** The first position that the entry's stream still has. Infinity if it has been deleted, or has expired. */
  startOf(entry: StoredEntry): number {
    let start = this.#starts.get(entry.stream);
    if (start === undefined) this.#starts.set(entry.stream, (start = this.#find(entry)));
    return start;
  }

  has(entry: StoredEntry): boolean {
    return this.startOf(entry) < entry.end;
  }

  #find(entry: StoredEntry): number {
    if (this.#store.has(intactKey(this.#feed, entry.stream))) return 0;
    const stream = streamAt(this.#store, pathOf(entry));
    return stream?.id === entry.stream && !stream.isGone ? stream.start : Infinity;
  }
}

/** The appends of one command. `save` must follow the last of them. */
export class FeedWriter {
  readonly #store: KeyValues;
  readonly #feeds: readonly Feed[];
  readonly #command: number;
  readonly #timeMs: number;
  readonly #entries = new Map<Feed, NewEntry[]>();
  /** The pages that `save` has added. */
  addedPages = 0;
  #copiedBytesMax: number | undefined;

  constructor(store: KeyValues, feeds: readonly Feed[], command: number, timeMs: number) {
    this.#store = store;
    this.#feeds = feeds;
    this.#command = command;
    this.#timeMs = timeMs;
  }

  /** `stream` ends with the append, and has not been trimmed by its command yet. */
  add(path: string, stream: StreamRecord, bytes: Buffer): void {
    const store = this.#store;
    const { id, tail } = stream;
    const position = tail - bytes.length;
    for (const feed of feedsCovering(this.#feeds, path)) {
      const isFirst = position === (stream.source?.cut ?? 0);
      if (isFirst || (id < feed.id && memberKey(store, feed, id) === undefined))
        store.set(intactKey(feed, id), position);
      const entries = this.#entries.get(feed) ?? [];
      if (entries.length === 0) this.#entries.set(feed, entries);
      this.#copiedBytesMax ??= isTiered(store) ? 0 : copiedBytesMax;
      entries.push({
        command: this.#command,
        timeMs: this.#timeMs,
        stream: id,
        offsetId: offsetIdAt(stream, tail),
        end: tail,
        length: bytes.length,
        number: entries.length + 1,
        isJson: isJson(stream.contentType),
        path,
        data: bytes.length <= this.#copiedBytesMax ? bytes : undefined,
      });
    }
  }

  save(changed: string[]): void {
    for (const [feed, entries] of this.#entries) {
      let [first, bytes] = [0, 0];
      for (const [index, { path, data }] of entries.entries()) {
        const size = entryHeadBytes + path.length + (data?.length ?? 0);
        if (bytes > 0 && bytes + size > indexPageBytes) {
          this.#savePage(feed, entries.slice(first, index), first);
          [first, bytes] = [index, 0];
        }
        bytes += size;
      }
      this.#savePage(feed, entries.slice(first), first);
      changed.push(feedChange(feed.prefix));
    }
  }

  #savePage(feed: Feed, entries: readonly NewEntry[], skipped: number): void {
    const key = pageKey(feed, { command: this.#command, number: skipped + 1 });
    const page = encodeEntries(entries);
    if (skipped === 0 && joinPage(this.#store, feed, key, page)) return;
    rawOf(this.#store).adopt(key, page);
    this.addedPages += 1;
  }
}
