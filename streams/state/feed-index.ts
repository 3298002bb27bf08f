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
import { encodeEntries, entriesIn, headBytesWith, pathOf } from './feed-entries.js';
import type { IndexPlace } from './feed-positions.js';
import { indexDigits, isAfter } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { feedChange, feedsCovering, hasShortened, intactKey, memberKey } from './feeds.js';
import { isTiered } from './packing.js';
import type { Stamp } from './stamps.js';
import type { StreamRecord } from './stream-record.js';
import { dataPrefix, isJson, offsetIdAt, streamAt } from './stream-record.js';

/** A page is longer only if a single entry is. Adding to the last page copies it. */
export const indexPageBytes = 16 * 2 ** 10;

/** The longest append that is copied. With tiering none is, because the index is not tiered. */
export const copiedBytesMax = (store: KeyValues): number => (isTiered(store) ? 0 : 2048);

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

export function* entriesAfter(
  store: KeyValues,
  feed: Feed,
  after: IndexPlace,
): Generator<StoredEntry, undefined> {
  const next = `${pageKey(feed, after)}\0`;
  let key = pageBefore(store, feed, next) ?? pageFrom(store, feed, next);
  for (; key !== undefined; key = pageFrom(store, feed, `${key}\0`))
    for (const entry of entriesIn(pageAt(store, key))) if (isAfter(entry, after)) yield entry;
}

export function lastEntryOf(store: KeyValues, feed: Feed): StoredEntry | undefined {
  const key = pageBefore(store, feed, pagesEnd(feed));
  return key === undefined ? undefined : entriesIn(pageAt(store, key)).at(-1);
}

/** Adds entries to the page before `key`. Returns false if they do not fit there. */
export function joinPage(store: KeyValues, feed: Feed, key: string, entries: Buffer): boolean {
  const previousKey = pageBefore(store, feed, key);
  if (previousKey === undefined) return false;
  // The pages of earlier appends are still being inserted between the two.
  const own = feed.indexedTo === undefined ? '' : pageKey(feed, { command: feed.id, number: 0 });
  if (previousKey < own && key > own) return false;
  const previous = pageAt(store, previousKey);
  if (previous.length + entries.length > indexPageBytes) return false;
  const joined = Buffer.allocUnsafeSlow(previous.length + entries.length);
  entries.copy(joined, previous.copy(joined));
  rawOf(store).adopt(previousKey, joined);
  return true;
}

/** Adds entries after those before their places. Returns the number of new pages. */
export function addEntries(store: KeyValues, feed: Feed, entries: readonly NewEntry[]): number {
  let [first, bytes, pages] = [0, 0, 0];
  const save = (end: number): void => {
    const part = entries.slice(first, end);
    if (part[0] === undefined) return;
    const [key, page] = [pageKey(feed, part[0]), encodeEntries(part)];
    if (first === 0 && joinPage(store, feed, key, page)) return;
    rawOf(store).adopt(key, page);
    pages += 1;
  };
  for (const [index, { check, path, data }] of entries.entries()) {
    const size = headBytesWith(check) + path.length + (data?.length ?? 0);
    if (bytes > 0 && bytes + size > indexPageBytes) {
      save(index);
      [first, bytes] = [index, 0];
    }
    bytes += size;
  }
  save(entries.length);
  return pages;
}

type Member = Pick<StreamRecord, 'start' | 'trim'>;

const intact: Member = { start: 0 };
const removed: Member = { start: Infinity };

/** Finds what has become of the streams of index entries, each once. It is valid until the store changes. */
export class Members {
  readonly #store: KeyValues;
  readonly #feed: Feed;
  readonly #known = new Map<number, Member>();

  constructor(store: KeyValues, feed: Feed) {
    this.#store = store;
    this.#feed = feed;
  }

  /** The first position that the entry's stream still has. Infinity for a marker, or if the stream has been deleted or has expired. */
  startOf(entry: StoredEntry): number {
    return entry.trim === undefined ? this.#memberOf(entry).start : Infinity;
  }

  has(entry: StoredEntry): boolean {
    return this.startOf(entry) < entry.end;
  }

  /** The number of a trim that is not before the one that took bytes of the entry. It is 0 if there is no gap to report. */
  trimOf(entry: StoredEntry): number {
    if (entry.stream === 0) return hasShortened(this.#store, this.#feed) ? (entry.trim ?? 0) : 0;
    const member = this.#memberOf(entry);
    if (member === removed || member.start <= entry.end - entry.length) return 0;
    return entry.trim ?? member.trim ?? 0;
  }

  #memberOf(entry: StoredEntry): Member {
    let member = this.#known.get(entry.stream);
    if (member === undefined) this.#known.set(entry.stream, (member = this.#find(entry)));
    return member;
  }

  #find(entry: StoredEntry): Member {
    if (this.#store.has(intactKey(this.#feed, entry.stream))) return intact;
    const stream = streamAt(this.#store, pathOf(entry));
    return stream?.id === entry.stream && !stream.isGone ? stream : removed;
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
  add(path: string, stream: StreamRecord, bytes: Buffer, stamp: Stamp | undefined): void {
    const store = this.#store;
    const { id, tail } = stream;
    const position = tail - bytes.length;
    for (const feed of feedsCovering(this.#feeds, path)) {
      const isFirst = position === (stream.source?.cut ?? 0);
      if (isFirst || (id < feed.id && memberKey(store, feed, id) === undefined))
        store.set(intactKey(feed, id), position);
      const entries = this.#entries.get(feed) ?? [];
      if (entries.length === 0) this.#entries.set(feed, entries);
      this.#copiedBytesMax ??= copiedBytesMax(store);
      entries.push({
        command: stamp?.place ?? this.#command,
        timeMs: this.#timeMs,
        stream: id,
        offsetId: offsetIdAt(stream, tail),
        end: tail,
        length: bytes.length,
        number: stamp === undefined ? entries.length + 1 : 1,
        isJson: isJson(stream.contentType),
        check: stamp?.check,
        path,
        data: bytes.length <= this.#copiedBytesMax ? bytes : undefined,
      });
    }
  }

  save(changed: string[]): void {
    for (const [feed, entries] of this.#entries) {
      this.addedPages += addEntries(this.#store, feed, entries);
      changed.push(feedChange(feed.prefix));
    }
  }
}
