/** Operations that read a feed. Each does a bounded part, and a read may continue on any replica. */
import { streamPages } from '../../proto/buffer-owners.js';
import type { Chunk, StreamData } from '../state/chunks.js';
import { chunksBetween } from '../state/chunks.js';
import { ColdData } from '../state/extents.js';
import type { Member } from '../state/feed-index.js';
import type { Place } from '../state/feed-positions.js';
import { FeedPositions, feedStart, isAfter } from '../state/feed-positions.js';
import type { FeedAppend, Walk } from '../state/feed-walks.js';
import { feedEnd, placeSince, walkBackward, walkForward } from '../state/feed-walks.js';
import { feedChange, feedOf } from '../state/feeds.js';
import { activeLineagesIn, idAt } from '../state/lineages.js';
import { hasCode, Rejected } from '../state/rejected.js';
import { pageBytesMax } from '../state/stream-page.js';
import { isJson, offsetToken } from '../state/stream-record.js';
import type { Gateway } from './gateway.js';

/** How long a page waits for an append. It is below the timeout of a forwarded call. */
const waitMs = 4000;

/** The most places that one operation visits, during which its replica applies no command. */
const visitedMax = 1024;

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
    bound === 'start' ? feedStart : bound === 'end' ? feedEnd(view) : view.placeOf(bound);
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

export type FeedPageAppend = readonly [
  path: string,
  hasMessages: boolean,
  length: number,
  timeMs: number,
  position: string,
  nextOffset: string,
];

export interface FeedPage {
  readonly appends: readonly FeedPageAppend[];
  /** Their data, in order. */
  readonly bytes: Buffer;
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
    if (page.appends.length > 0 || !page.isLast || to !== undefined || signal?.aborted) return page;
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
  const appends: FeedPageAppend[] = [];
  const pieces: Buffer[] = [];
  let [bytes, isPastEnd] = [0, false];
  const isExhausted = stepThrough(walkForward(view, last), ({ place, append }) => {
    if (end !== undefined && isAfter(place, end)) return !(isPastEnd = true);
    if (append !== undefined) {
      const { member, from, to, timeMs } = append;
      if (bytes > 0 && bytes + to - from > pageBytesMax) return false;
      pieces.push(...view.piecesOf(append));
      bytes += to - from;
      const { path, stream } = member;
      const [position, offset] = [view.positions.format(place), offsetToken(stream, to)];
      appends.push([path, isJson(stream.contentType), to - from, timeMs, position, offset]);
    }
    last = place;
    return appends.length < request.limit;
  });
  const data = streamPages.allocate(bytes);
  pieces.reduce((at, piece) => at + piece.copy(data, at), 0);
  const next = view.positions.format(last);
  return { appends, bytes: data, next, isLast: isExhausted || isPastEnd };
}

/**
 * Calls `visit` until it returns false, and returns whether the walk has ended first. Tiered data that is not in memory ends the
 * step early, unless it is needed at once: loading it repeats the whole step.
 */
function stepThrough<Item>(walk: Iterable<Item>, visit: (item: Item) => boolean): boolean {
  let visited = 0;
  try {
    for (const item of walk) if (!visit(item) || (visited += 1) === visitedMax) return false;
    return true;
  } catch (error) {
    if (error instanceof ColdData && visited > 1) return false;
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
  readonly feed: Walk['feed'];
  readonly positions: FeedPositions;
  /** The id of the next command that this replica applies is at least this. */
  readonly #nextId: number;
  /** The chunk that each stream was last read from. */
  readonly #chunks = new Map<Member, Chunk>();

  constructor({ store, parts }: Gateway, prefix: string, data: StreamData) {
    const feed = feedOf(store, prefix);
    if (feed === undefined) throw noFeed(prefix);
    const lineages = activeLineagesIn(store);
    this.store = store;
    this.data = data;
    this.feed = feed;
    this.positions = new FeedPositions(feed, lineages);
    this.#nextId = idAt(lineages, parts.machine.applied);
  }

  placeOf(position: string): Place {
    const place = this.positions.parse(position);
    if (place !== undefined && ('path' in place || place.command < this.#nextId)) return place;
    throw new Rejected(
      'HISTORY_CHANGED',
      `the feed of '${this.feed.prefix}' lacks this position: a restore or recovery has lost it, or it belongs to another or a removed feed; discard what was derived from the feed, and read again from 'start'`,
    );
  }

  piecesOf({ member, from, to }: FeedAppend): Buffer[] {
    const known = this.#chunks.get(member);
    const isKnown = known !== undefined && known.start <= from && known.end >= to;
    const chunks = isKnown ? [known] : [...chunksBetween(this.data, member.stream.id, from, to)];
    return chunks.map((chunk) => {
      this.#chunks.set(member, chunk);
      return chunk.bytes.subarray(Math.max(0, from - chunk.start), to - chunk.start);
    });
  }
}

function noFeed(prefix: string): Rejected {
  return new Rejected(
    'STREAM_NOT_FOUND',
    `'${prefix}' has no feed; if it was removed, or is newer than a restored backup, add it again with streams.feed`,
  );
}
