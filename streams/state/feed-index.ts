/**
 * The index of a feed: one entry per append, in commit order. A page is a sequence of entries, and the entries of one command
 * are in one page. Its key has an id that no entry of the page is below, and every entry of the previous page is. All numbers
 * are little-endian.
 *
 * | bytes | field                                                    |
 * | ----- | -------------------------------------------------------- |
 * | 8     | id of the command, as a double                           |
 * | 8     | its time in milliseconds, as a double                    |
 * | 8     | id of the stream, as a double                            |
 * | 8     | position of the append in the stream, as a double        |
 * | 4     | length of the append                                     |
 * | 4     | number of the append among those of the command, from 1  |
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { Feed } from './feeds.js';
import { feedChange, feedsCovering, memberPath, memberPrefix } from './feeds.js';
import type { StreamRecord } from './stream-record.js';
import { dataPrefix, padded, streamAt } from './stream-record.js';

export const entryBytes = 40;

/** The entries of a command join the last page up to this size, because that copies the page. */
export const joinedEntriesMax = 100;

export interface IndexEntry {
  readonly command: number;
  readonly timeMs: number;
  readonly stream: number;
  readonly position: number;
  readonly length: number;
  readonly number: number;
}

export const pagePrefix = (feed: Feed): string => `${dataPrefix(feed.id)}p/`;
export const pageKey = (feed: Feed, command: number): string => pagePrefix(feed) + padded(command);

export function entryAt(page: Buffer, at: number): IndexEntry {
  return {
    command: page.readDoubleLE(at),
    timeMs: page.readDoubleLE(at + 8),
    stream: page.readDoubleLE(at + 16),
    position: page.readDoubleLE(at + 24),
    length: page.readUInt32LE(at + 32),
    number: page.readUInt32LE(at + 36),
  };
}

/** The key of the last page before `key`, or of the last of all. */
export function pageBefore(
  store: KeyValues,
  feed: Feed,
  // A colon sorts after all digits.
  key = `${pagePrefix(feed)}:`,
): string | undefined {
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

/** Adds entries to the page before `key` if they fit there, and otherwise stores them under `key`. */
export function storePage(store: KeyValues, feed: Feed, key: string, entries: Buffer): void {
  const previousKey = pageBefore(store, feed, key);
  const previous = previousKey === undefined ? undefined : pageAt(store, previousKey);
  const length = (previous?.length ?? Infinity) + entries.length;
  if (previousKey === undefined || length > joinedEntriesMax * entryBytes)
    return rawOf(store).adopt(key, entries);
  const joined = Buffer.allocUnsafeSlow(length);
  entries.copy(joined, previous?.copy(joined));
  rawOf(store).adopt(previousKey, joined);
}

export interface Member {
  readonly path: string;
  readonly stream: StreamRecord;
}

/** Finds the streams of index entries, each once. It is valid until the store changes. */
export class Members {
  readonly #store: KeyValues;
  readonly #feed: Feed;
  readonly #found = new Map<number, Member | null>();

  constructor(store: KeyValues, feed: Feed) {
    this.#store = store;
    this.#feed = feed;
  }

  /** Undefined if the append has been deleted, trimmed or has expired. */
  of({ stream: id, position, length }: IndexEntry): Member | undefined {
    let member = this.#found.get(id);
    if (member === undefined) this.#found.set(id, (member = this.#find(id)));
    return member !== null && member.stream.start < position + length ? member : undefined;
  }

  #find(id: number): Member | null {
    const path = memberPath(this.#store, this.#feed, id);
    const stream = path === undefined ? undefined : streamAt(this.#store, path);
    return path !== undefined && stream?.id === id && !stream.isGone ? { path, stream } : null;
  }
}

/** The appends of one command. `save` must follow the last of them. */
export class FeedWriter {
  readonly #store: KeyValues;
  readonly #feeds: readonly Feed[];
  /** The stream, position and length of each append, in a flat list. */
  readonly #appends = new Map<Feed, number[]>();

  constructor(store: KeyValues, feeds: readonly Feed[]) {
    this.#store = store;
    this.#feeds = feeds;
  }

  /** `isFirst` is true if the stream has no earlier append of its own. */
  add(path: string, id: number, position: number, length: number, isFirst: boolean): void {
    const store = this.#store;
    for (const feed of feedsCovering(this.#feeds, path)) {
      if (isFirst || (id < feed.id && memberPath(store, feed, id) === undefined))
        store.set(memberPrefix(feed, id) + path, position);
      const appends = this.#appends.get(feed);
      if (appends === undefined) this.#appends.set(feed, [id, position, length]);
      else appends.push(id, position, length);
    }
  }

  save(command: number, timeMs: number, changed: string[]): void {
    for (const [feed, appends] of this.#appends) {
      const entries = Buffer.allocUnsafeSlow((appends.length / 3) * entryBytes);
      for (let at = 0, i = 0; i < appends.length; at += entryBytes, i += 3) {
        entries.writeDoubleLE(command, at);
        entries.writeDoubleLE(timeMs, at + 8);
        entries.writeDoubleLE(appends[i] ?? 0, at + 16);
        entries.writeDoubleLE(appends[i + 1] ?? 0, at + 24);
        entries.writeUInt32LE(appends[i + 2] ?? 0, at + 32);
        entries.writeUInt32LE(1 + i / 3, at + 36);
      }
      storePage(this.#store, feed, pageKey(feed, command), entries);
      changed.push(feedChange(feed.prefix));
    }
  }
}
