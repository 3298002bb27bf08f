/** Operations that read a feed. Each does a bounded part, and a read may continue on any replica. */
import { streamPages } from '../../proto/buffer-owners.js';
import type { Chunk, StreamData } from '../state/chunks.js';
import { chunksBetween } from '../state/chunks.js';
import { ColdData } from '../state/extents.js';
import type { NewEntry, StoredEntry } from '../state/feed-entries.js';
import { encodeEntries, entryHeadBytes } from '../state/feed-entries.js';
import type { Place } from '../state/feed-positions.js';
import { FeedPositions, feedStart, isAfter } from '../state/feed-positions.js';
import type { Visit, Walk } from '../state/feed-walks.js';
import {
  feedEnd,
  placeSince,
  skipsLaterAppend,
  walkBackward,
  walkForward,
} from '../state/feed-walks.js';
import type { Feed } from '../state/feeds.js';
import { feedChange, feedOf } from '../state/feeds.js';
import type { Lineages } from '../state/lineages.js';
import { activeLineagesIn, idAt } from '../state/lineages.js';
import { hasCode, Rejected } from '../state/rejected.js';
import { pageBytesMax } from '../state/stream-page.js';
import type { Gateway } from './gateway.js';

/** How long a page waits for an append. It is below the timeout of a forwarded call. */
const waitMs = 4000;

/** The most places that one operation visits, during which its replica applies no command. */
const visitedMax = 4096;

/** A visit that reads a stream counts this many times. */
const slowVisitWeight = 8;

export interface AtFeed {
  readonly prefix: string;
}

export async function hasFeed(gateway: Gateway, { prefix }: AtFeed): Promise<{ exists: boolean }> {
  await gateway.barrier();
  return { exists: feedOf(gateway.store, prefix) !== undefined };
}

export interface FeedRangeRequest extends AtFeed {
  /** A position, `start` or `end`. */
  readonly from: string;
  readonly to: string;
  /** Takes the place of `from`. */
  readonly sinceMs?: number | undefined;
}

/** Turns the bounds of a read into positions. The end is after everything that was acknowledged before the call. */
export async function locateFeed(
  gateway: Gateway,
  { prefix, from, to, sinceMs }: FeedRangeRequest,
): Promise<{ from: string; to: string }> {
  await gateway.barrier();
  await gateway.sweepIfDue();
  const view = new FeedView(gateway, prefix, gateway.parts.cold.cached);
  const placeOf = (bound: string): Place =>
    bound === 'start' ? feedStart : bound === 'end' ? feedEnd(view) : view.savedPlaceOf(bound);
  const start = sinceMs === undefined ? placeOf(from) : placeSince(view, sinceMs);
  return { from: view.positions.format(start), to: view.positions.format(placeOf(to)) };
}

export interface FeedScan {
  readonly position: string;
  /** The number of appends that remain to be passed. */
  readonly left: number;
}

/** One step of the search for the position before the last appends. It is complete when none are left. */
export function scanFeed(gateway: Gateway, request: AtFeed & FeedScan): Promise<FeedScan> {
  return onFeed(gateway, request.prefix, (view) => {
    let { left } = request;
    let last = view.placeOf(request.position);
    const walk = walkBackward(view, last);
    stepThrough(walk, ({ place, isAppend }) => {
      left = place === feedStart ? 0 : left - Number(isAppend);
      last = place;
      return left > 0;
    });
    return { position: view.positions.format(last), left };
  });
}

export interface FeedPageRequest extends AtFeed {
  readonly after: string;
  /** Without it, the page waits a while for an append. */
  readonly to?: string | undefined;
  /** The most appends. */
  readonly limit: number;
  /** Asks not to wait. */
  readonly isPoll?: boolean;
}

export interface FeedPage {
  /** Entries with their data; see feed-entries.ts. */
  readonly bytes: Buffer;
  /** What the reader computes their positions from. */
  readonly feed: Feed;
  readonly lineages: Lineages;
  /** Where the next page begins. */
  readonly next: string;
  /** True if nothing follows before `to`, or before the end of the feed. */
  readonly isLast: boolean;
}

export async function feedPage(
  gateway: Gateway,
  request: FeedPageRequest,
  signal?: AbortSignal,
): Promise<FeedPage> {
  const { clock, watchers, machine } = gateway.parts;
  const { prefix, to, isPoll = false } = request;
  const endMs = clock.monotonicMs() + waitMs;
  for (let { after } = request; ;) {
    const { applied } = machine;
    const page = await onFeed(gateway, prefix, (view) => readPage(view, { ...request, after }));
    if (page.bytes.length > 0 || !page.isLast || to !== undefined || signal?.aborted) return page;
    after = page.next;
    const leftMs = endMs - clock.monotonicMs();
    if (leftMs <= 0 || isPoll) return gateway.checkConnected().then(() => page);
    // A command that was applied since the read would not wake a new watcher.
    if (machine.applied === applied) await watchers.wait(feedChange(prefix), leftMs, signal);
  }
}

function readPage(view: FeedView, request: FeedPageRequest): FeedPage {
  let last = view.placeOf(request.after);
  const end = request.to === undefined ? undefined : view.placeOf(request.to);
  const runs = new Runs();
  let [left, isPastEnd] = [request.limit, false];
  const isExhausted = stepThrough(walkForward(view, last), ({ place, entry }) => {
    if (end !== undefined && isAfter(place, end)) return !(isPastEnd = true);
    if (entry !== undefined) {
      if (runs.bytes > 0 && runs.bytes + entryHeadBytes + entry.length > pageBytesMax) return false;
      if ('data' in entry) runs.addBytes(encodeEntries([{ ...entry, data: view.dataOf(entry) }]));
      else runs.add(entry);
      left -= 1;
    }
    last = place;
    return left > 0;
  });
  const { feed, lineages, positions } = view;
  const isLast = isExhausted || isPastEnd;
  return { bytes: runs.joined(), feed, lineages, next: positions.format(last), isLast };
}

/** Collects ranges of buffers. Consecutive entries of one page are copied together. */
class Runs {
  bytes = 0;
  readonly #runs: { readonly page: Buffer; readonly at: number; nextAt: number }[] = [];

  add({ page, at, nextAt }: Pick<StoredEntry, 'page' | 'at' | 'nextAt'>): void {
    const last = this.#runs.at(-1);
    if (last?.page === page && last.nextAt === at) last.nextAt = nextAt;
    else this.#runs.push({ page, at, nextAt });
    this.bytes += nextAt - at;
  }

  addBytes(page: Buffer): void {
    this.add({ page, at: 0, nextAt: page.length });
  }

  joined(): Buffer {
    const bytes = streamPages.allocate(this.bytes);
    this.#runs.reduce((to, { page, at, nextAt }) => to + page.copy(bytes, to, at, nextAt), 0);
    return bytes;
  }
}

/**
 * Calls `visit` until it returns false, and returns whether the walk has ended first. Tiered data that is not in memory ends the
 * step early, unless it is needed at once: loading it repeats the whole step.
 */
function stepThrough<Item extends Visit>(
  walk: Iterable<Item>,
  visit: (item: Item) => boolean,
): boolean {
  let visited = 0;
  try {
    for (const item of walk) {
      visited += item.isQuick ? 1 : slowVisitWeight;
      if (!visit(item) || visited >= visitedMax) return false;
    }
    return true;
  } catch (error) {
    // The first visit may be of the place at which the step began, and the last may be incomplete.
    if (error instanceof ColdData && visited > 2 * slowVisitWeight) return false;
    throw error;
  }
}

/** This replica may be behind the one that the read started on. */
async function onFeed<Result>(
  gateway: Gateway,
  prefix: string,
  attempt: (view: FeedView) => Result,
): Promise<Result> {
  const read = (): Promise<Result> =>
    gateway.parts.cold.read((data) => attempt(new FeedView(gateway, prefix, data)));
  try {
    return await read();
  } catch (error) {
    if (!hasCode(error, 'HISTORY_CHANGED') && !hasCode(error, 'STREAM_NOT_FOUND')) throw error;
    await gateway.barrier();
    return read();
  }
}

/** A feed as this replica has it now. It is valid until the store changes. */
class FeedView implements Walk {
  readonly store: Walk['store'];
  readonly data: StreamData;
  readonly feed: Feed;
  readonly lineages: Lineages;
  readonly positions: FeedPositions;
  /** The id of the next command that this replica applies is at least this. */
  readonly #nextId: number;
  /** The chunk that each stream was last read from. */
  readonly #chunks = new Map<number, Chunk>();

  constructor({ store, parts }: Gateway, prefix: string, data: StreamData) {
    const feed = feedOf(store, prefix);
    if (feed === undefined) throw noFeed(prefix);
    const lineages = activeLineagesIn(store);
    this.store = store;
    this.data = data;
    this.feed = feed;
    this.lineages = lineages;
    this.positions = new FeedPositions(feed, lineages);
    this.#nextId = idAt(lineages, parts.machine.applied);
  }

  placeOf(position: string): Place {
    const place = this.positions.parse(position);
    if (place !== undefined && ('path' in place || place.command < this.#nextId)) return place;
    throw this.#lostPosition();
  }

  /** For a position that the caller has supplied, which may be older than a reversion of the data directories. */
  savedPlaceOf(position: string): Place {
    const place = this.placeOf(position);
    if ('command' in place && skipsLaterAppend(this, place)) throw this.#lostPosition();
    return place;
  }

  #lostPosition(): Rejected {
    return new Rejected(
      'HISTORY_CHANGED',
      `the feed of '${this.feed.prefix}' lacks this position: a restore or recovery has lost it, or it belongs to another or a removed feed; discard what was derived from the feed, and read again from 'start'`,
    );
  }

  dataOf({ stream, end, length }: NewEntry): Buffer {
    const from = end - length;
    const known = this.#chunks.get(stream);
    const isKnown = known !== undefined && known.start <= from && known.end >= end;
    const pieces = (isKnown ? [known] : [...chunksBetween(this.data, stream, from, end)]).map(
      (chunk) => {
        this.#chunks.set(stream, chunk);
        return chunk.bytes.subarray(Math.max(0, from - chunk.start), end - chunk.start);
      },
    );
    return Buffer.concat(pieces);
  }
}

function noFeed(prefix: string): Rejected {
  return new Rejected(
    'STREAM_NOT_FOUND',
    `'${prefix}' has no feed; if it was removed, or is newer than a restored backup, add it again with streams.feed`,
  );
}
