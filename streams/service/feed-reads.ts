/** Operations that read a feed. Each does a bounded part, and a read may continue on any replica. */
import { sleep } from '../../common/call-scope.js';
import { streamPages } from '../../proto/buffer-owners.js';
import { LogLogError } from '../../proto/errors.js';
import type { FeedSummary } from '../../proto/feed-summary.js';
import { ColdData } from '../state/extents.js';
import type { StoredEntry } from '../state/feed-entries.js';
import { encodeEntries, entryWith, headBytesWith } from '../state/feed-entries.js';
import { lastTrimOf } from '../state/feed-gaps.js';
import { feedStart, isAfter, readPosition } from '../state/feed-positions.js';
import type { Visit } from '../state/feed-walks.js';
import {
  entriesUpTo,
  feedEnd,
  placeSince,
  walkBackward,
  walkForward,
} from '../state/feed-walks.js';
import type { Feed } from '../state/feeds.js';
import { activeLineagesIn, restoredId } from '../state/lineages.js';
import { feedChange, feedOf, feedsIn } from '../state/feeds.js';
import type { Lineages } from '../state/lineages.js';
import { pageBytesMax } from '../state/stream-page.js';
import { backfill } from './feed-backfills.js';
import { FeedView, onFeed } from './feed-view.js';
import type { FeedCursorState } from './feed-consumers.js';
import { cursorStateOf, summaryOf } from './feed-consumers.js';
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

/** Every feed with its consumers, for operators. */
export async function feeds(gateway: Gateway, _request: object): Promise<{ feeds: FeedSummary[] }> {
  await gateway.barrier();
  return { feeds: feedsIn(gateway.store).map((feed) => summaryOf(gateway, feed)) };
}

/** The state is absent if the cursor or its feed does not exist. The lineage changes with each restore. */
export async function feedCursor(
  gateway: Gateway,
  { prefix, name }: AtFeed & { readonly name: string },
): Promise<{ lineage: number; state?: FeedCursorState | undefined }> {
  await gateway.barrier();
  const feed = feedOf(gateway.store, prefix);
  const lineage = restoredId(activeLineagesIn(gateway.store));
  return { lineage, state: feed && cursorStateOf(gateway, feed, name) };
}

/** Where a consumer that had reached a position continues after a restore has lost its cursor. */
export async function restoredPosition(
  gateway: Gateway,
  { prefix, position }: AtFeed & { readonly position: string },
): Promise<{ position: string }> {
  const { place } = readPosition(position);
  return onFeed(gateway, prefix, (view) => {
    if ('path' in place) return { position: view.positions.format(feedStart) };
    const restored = { command: restoredId(view.lineages), number: 0 };
    const [last = feedStart] = entriesUpTo(view, isAfter(place, restored) ? restored : place);
    return { position: view.positions.format(last) };
  });
}

export interface FeedRangeRequest extends AtFeed {
  /** A position, `start` or `end`. */
  readonly from: string;
  readonly to: string;
  /** Takes the place of `from`. */
  readonly sinceMs?: number | undefined;
}

export interface FeedRange {
  readonly from: string;
  readonly to: string;
  /** That of a read which begins now; see feed-gaps.ts. */
  readonly horizon: number;
  /** See `feedCursor`. */
  readonly lineage: number;
}

/**
 * Turns the bounds of a read into positions. The end is after everything that was acknowledged before the call. The result has
 * no range if the appends from before the feed are still being indexed, and the call must then be repeated.
 */
export async function locateFeed(
  gateway: Gateway,
  { prefix, from, to, sinceMs }: FeedRangeRequest,
): Promise<{ range?: FeedRange }> {
  await gateway.barrier();
  if (!(await isIndexed(gateway, prefix))) return {};
  await gateway.sweepIfDue();
  const view = new FeedView(gateway, prefix, gateway.parts.cold.cached);
  const positionOf = (bound: string): string => {
    if (bound === 'start' || bound === 'end')
      return view.positions.format(bound === 'start' ? feedStart : feedEnd(view));
    view.placeOf(bound);
    return bound;
  };
  const start =
    sinceMs === undefined ? positionOf(from) : view.positions.format(placeSince(view, sinceMs));
  const [horizon, lineage] = [lastTrimOf(view.store, view.feed), restoredId(view.lineages)];
  return { range: { from: start, to: positionOf(to), horizon, lineage } };
}

/** Waits a while for the backfill of a new feed. */
async function isIndexed(gateway: Gateway, prefix: string): Promise<boolean> {
  const feed = feedOf(gateway.store, prefix);
  if (feed?.indexedTo === undefined) return true;
  const waited = new AbortController();
  try {
    await Promise.race([
      backfill(gateway, feed),
      sleep(gateway.parts.clock, waitMs, waited.signal),
    ]);
  } finally {
    waited.abort(new LogLogError('CANCELLED', 'the wait has ended'));
  }
  return feedOf(gateway.store, prefix)?.indexedTo === undefined;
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
  /** The read begins with this page, and skips what has been trimmed so far. Otherwise `after` has its horizon. */
  readonly skipsTrimmed?: boolean;
  /** Asks not to wait. */
  readonly isPoll?: boolean;
}

export interface FeedPage {
  /** Entries with their data; see feed-entries.ts. */
  readonly bytes: Buffer;
  /** What the reader computes their positions from. */
  readonly feed: Feed;
  readonly lineages: Lineages;
  readonly horizon: number;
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
  for (let next = request; ;) {
    const { applied } = machine;
    const page = await onFeed(gateway, prefix, (view) => readPage(view, next));
    if (page.bytes.length > 0 || !page.isLast || to !== undefined || signal?.aborted) return page;
    next = { ...request, after: page.next, skipsTrimmed: false };
    const leftMs = endMs - clock.monotonicMs();
    if (leftMs <= 0 || isPoll) return gateway.checkConnected().then(() => page);
    // A command that was applied since the read would not wake a new watcher.
    if (machine.applied === applied) await watchers.wait(feedChange(prefix), leftMs, signal);
  }
}

function readPage(view: FeedView, request: FeedPageRequest): FeedPage {
  let last = view.placeOf(request.after);
  const end = request.to === undefined ? undefined : view.placeOf(request.to);
  const { store, feed, lineages, positions } = view;
  const horizon = request.skipsTrimmed
    ? lastTrimOf(store, feed)
    : readPosition(request.after).horizon;
  const runs = new Runs();
  let [left, isPastEnd] = [request.limit, false];
  const isExhausted = stepThrough(walkForward(view, last), ({ place, entry, trim = 0 }) => {
    // A gap may begin anywhere after the previous visit.
    if (trim > horizon && (end === undefined || isAfter(end, last))) {
      if (runs.bytes > 0) return false;
      throw view.gapAfter(last);
    }
    if (end !== undefined && isAfter(place, end)) return !(isPastEnd = true);
    if (entry !== undefined) {
      const bytes = runs.bytes + headBytesWith(entry.check) + entry.length;
      if (runs.bytes > 0 && bytes > pageBytesMax) return false;
      if ('data' in entry)
        runs.addBytes(
          encodeEntries([entryWith(entry, entry.length, entry.path, view.dataOf(entry))]),
        );
      else runs.add(entry);
      left -= 1;
    }
    last = place;
    return left > 0;
  });
  const next = positions.format(last, horizon);
  return { bytes: runs.joined(), feed, lineages, horizon, next, isLast: isExhausted || isPastEnd };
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
