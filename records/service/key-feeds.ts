/**
 * Which keys have changed under each prefix that is being watched. A feed exists only in the memory of one replica, so it
 * is no part of the stored format. A watcher whose cursor the replica cannot continue lists the prefix again
 * (keys/key-watch.ts), so a feed may drop its oldest changes at any time.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { Topics } from '../../host/topics.js';
import type { Checked } from '../core/checks.js';
import { integer, optional, shape, text, wellFormed } from '../core/checks.js';
import { listedKeysMax, nameBytesMax } from '../core/limits.js';
import type { NotYet } from '../core/operation.js';
import { notYet, operation } from '../core/operation.js';
import { Refusal } from '../core/refusal.js';
import { prefixes } from '../core/store-keys.js';
import type { Transaction } from '../core/transaction.js';
import type { ResultOf } from '../operations.js';
import { operations } from '../operations.js';
import { feedTopic } from './protocol.js';

/** The memory of the changes in all feeds. Above it, each feed drops its older half. */
export const feedBytesMax = 16 * 2 ** 20;
const changeOverheadBytes = 50;

export const feedsMax = 100_000;

/** A feed without a waiting watcher is dropped after one to two of these. */
const idleMs = 30_000;

const checkCursor = shape({ feed: text(), position: integer(0, Number.MAX_SAFE_INTEGER) });

export type FeedCursor = Checked<typeof checkCursor>;

export interface KeyChanges {
  /** The current state of each key that has changed. Absent if the caller must list the prefix before it uses `cursor`. */
  readonly items?: readonly (readonly [key: string, found: ResultOf<'getKey'>])[];
  readonly cursor: FeedCursor;
}

interface Feed {
  readonly id: string;
  readonly topic: string;
  /** The position of `keys[0]`. */
  start: number;
  /** Keys of the store, in the order of their changes. */
  keys: string[];
  isUsed: boolean;
  hasExpiring: boolean;
}

export class KeyFeeds {
  readonly #clock: Clock;
  readonly #topics: Topics;
  readonly #newId: () => string;
  /** By the prefix in the store. */
  readonly #feeds = new Map<string, Feed>();
  /** The distinct lengths of those prefixes. A change costs one lookup for each, however many feeds there are. */
  #lengths = new Set<number>();
  #bytes = 0;
  #pruning: Timer | undefined;
  #awaitsExpiry = false;

  constructor(clock: Clock, topics: Topics, newId: () => string) {
    this.#clock = clock;
    this.#topics = topics;
    this.#newId = newId;
  }

  /** Whether expired keys must be swept at once, because only that reports them. */
  get awaitsExpiry(): boolean {
    return this.#awaitsExpiry;
  }

  readonly query = operation(
    {
      prefix: wellFormed(nameBytesMax),
      cursor: optional(checkCursor),
      /** Whether the watcher has seen a key that expires. */
      hasExpiring: (value) => value === true,
    },
    (transaction, { prefix, cursor, hasExpiring }): KeyChanges | NotYet => {
      const feed = this.#feeds.get(prefixes.key + prefix) ?? this.#create(prefix);
      feed.isUsed = true;
      if (hasExpiring) feed.hasExpiring = this.#awaitsExpiry = true;
      const end = feed.start + feed.keys.length;
      if (cursor?.feed !== feed.id || cursor.position < feed.start)
        return { cursor: { feed: feed.id, position: end } };
      return cursor.position >= end ? notYet : changesOf(transaction, feed, cursor.position);
    },
  );

  /** After a command. `keys` are those of the store. */
  changed(keys: readonly string[]): void {
    if (this.#feeds.size === 0) return;
    for (const key of keys) {
      for (const length of this.#lengths) {
        const feed = length > key.length ? undefined : this.#feeds.get(key.slice(0, length));
        if (feed === undefined) continue;
        feed.keys.push(key);
        this.#bytes += changeOverheadBytes + key.length;
        this.#topics.notify([feed.topic]);
      }
      if (this.#bytes > feedBytesMax) this.#dropOlderHalves();
    }
  }

  /** After the store was replaced, or when the replica closes. */
  clear(): void {
    this.#feeds.clear();
    this.#pruning?.cancel();
    this.#prune();
  }

  #create(prefix: string): Feed {
    if (this.#feeds.size >= feedsMax)
      throw new Refusal(
        'limit',
        `${feedsMax} prefixes of keys are being watched, which is the limit; watch a common prefix instead`,
      );
    const [id, topic] = [this.#newId(), feedTopic(prefix)];
    const feed: Feed = { id, topic, start: 0, keys: [], isUsed: true, hasExpiring: false };
    this.#feeds.set(prefixes.key + prefix, feed);
    this.#lengths.add(prefixes.key.length + prefix.length);
    this.#pruning ??= this.#clock.after(idleMs, () => this.#prune());
    return feed;
  }

  #dropOlderHalves(): void {
    for (const feed of this.#feeds.values()) {
      const dropped = feed.keys.splice(0, Math.ceil(feed.keys.length / 2));
      feed.start += dropped.length;
      this.#bytes -= bytesOf(dropped);
    }
  }

  #prune(): void {
    [this.#lengths, this.#bytes, this.#awaitsExpiry] = [new Set(), 0, false];
    for (const [prefix, feed] of this.#feeds) {
      if (!feed.isUsed && !this.#topics.has(feed.topic)) {
        this.#feeds.delete(prefix);
        continue;
      }
      feed.isUsed = false;
      this.#lengths.add(prefix.length);
      this.#bytes += bytesOf(feed.keys);
      this.#awaitsExpiry ||= feed.hasExpiring;
    }
    const isIdle = this.#feeds.size === 0;
    this.#pruning = isIdle ? undefined : this.#clock.after(idleMs, () => this.#prune());
  }
}

function bytesOf(keys: readonly string[]): number {
  return keys.reduce((sum, { length }) => sum + changeOverheadBytes + length, 0);
}

function changesOf(transaction: Transaction, feed: Feed, from: number): KeyChanges {
  const items = new Map<string, ResultOf<'getKey'>>();
  let position = from;
  do {
    const key = feed.keys[position - feed.start]?.slice(prefixes.key.length);
    if (key === undefined) break;
    position += 1;
    if (items.has(key)) continue;
    transaction.spend(key.length);
    items.set(key, operations.getKey.run(transaction, { key }));
  } while (!transaction.isSpent && items.size < listedKeysMax);
  return { items: [...items], cursor: { feed: feed.id, position } };
}
