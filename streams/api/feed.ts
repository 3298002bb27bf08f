/** `streams.feed`: the appends of all streams under a prefix, in one order. */
import type { ReadOptions } from '../../client/read/read-options.js';
import { checkOneStart, sinceType, timeOf } from '../../client/read/read-options.js';
import { reasonOf, Scope, untilAborted } from '../../common/call-scope.js';
import type { OnInterrupt } from '../../common/interruptible.js';
import { interruptible } from '../../common/interruptible.js';
import { noteDelivery } from '../../common/keep-alive.js';
import type { OptionTypes } from '../../common/option-types.js';
import { checkNoOptions, checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { canonicalName } from '../../common/stream-names.js';
import { LogLogError } from '../../proto/errors.js';
import type { FeedPage, FeedRange, FeedScan } from '../service/feed-reads.js';
import type { StreamService } from '../service/stream-service.js';
import { shuttingDown } from '../service/watchers.js';
import type { StoredEntry } from '../state/feed-entries.js';
import { entriesIn, pathOf } from '../state/feed-entries.js';
import { FeedPositions, isPosition } from '../state/feed-positions.js';
import { schedulesPrefix } from '../state/groups.js';
import { asArray } from '../state/json-messages.js';
import { textBytesMax } from '../state/stream-limits.js';
import { offsetToken } from '../state/stream-record.js';
import type { StreamPosition } from './call-arguments.js';
import { checkNotPattern, invalid } from './call-arguments.js';
import { callError, throwCallError } from './call-errors.js';
import { throughOutages } from './direct-reads.js';

/** Options of `feed.read`. Without any, it reads from the start of the feed to its current end. */
export interface FeedReadOptions {
  /** Starts after this position, or at `'start'` or `'end'`. The default is `'start'`. */
  readonly from?: string | undefined;
  /**
   * Starts at the first append that was made at or after this time. It accepts a Date, Unix time in milliseconds, or text such
   * as `'10m'` or `'2026-01-31'`.
   */
  readonly since?: ReadOptions['since'];
  /** Starts this many appends before `to`, or before the end. They are still returned in commit order. */
  readonly last?: number | undefined;
  /** Stops after the append with this position. */
  readonly to?: string | undefined;
  /** Stops after this many appends; unlimited by default. */
  readonly limit?: number | undefined;
  /** Waits for new appends indefinitely. By default, reading stops at the current end. */
  readonly follow?: boolean | undefined;
  /** Aborting it ends the loop: normally with `follow`, and otherwise with CANCELLED, or DEADLINE for a timeout. */
  readonly signal?: AbortSignal | undefined;
}

/** One append to a stream of a feed. `nextOffset` is the offset after it in that stream. */
export interface FeedEntry<Message = unknown> extends StreamPosition {
  /** The path of the stream, percent-encoded. */
  readonly path: string;
  /** An opaque string that sorts in the order of the feed. Pass it as `from` to resume after this append. */
  readonly position: string;
  /** When the leader ordered the append. It is later for one that a release before 0.14.0 has stored before the feed existed. */
  readonly time: Date;
  /** The bytes of the append. In a JSON stream, they are a JSON array. */
  readonly data: Buffer;
  /** The messages of a JSON stream. Empty for other streams. */
  readonly messages: Message[];
}

/** The appends of all streams under a prefix, in commit order. */
export interface Feed<Message = unknown> {
  /**
   * Reads everything that was acknowledged before the loop starts, except streams that have been deleted or have expired. It
   * fails with OFFSET_TRIMMED at an append that was trimmed since the first of the reads that `from` continues.
   */
  read(options?: FeedReadOptions): AsyncGenerator<FeedEntry<Message>, void>;
  /** Removes the feed and its index permanently, which invalidates its positions. The streams remain. */
  remove(): Promise<void>;
}

const positionType = {
  what: "the position of a feed's entry, 'start' or 'end'",
  code: 'OFFSET_INVALID',
  accepts: (value: unknown): boolean => value === 'start' || value === 'end' || isPosition(value),
} as const;

const readTypes: OptionTypes<FeedReadOptions> = {
  from: positionType,
  since: sinceType,
  last: optionTypes.limit,
  to: positionType,
  limit: optionTypes.limit,
  follow: optionTypes.flag,
  signal: optionTypes.signal,
};

/** It writes only if the feed is new, so a client without the append permission can use an existing one. */
export async function addFeed<Message>(
  service: StreamService,
  name: string,
): Promise<Feed<Message>> {
  const existing = await findFeed<Message>(service, name);
  if (existing !== undefined) return existing;
  const prefix = checkedPrefix(name);
  await service.perform('record', { op: 'feed', prefix, exists: true }).catch(throwCallError);
  return feedAt(service, prefix);
}

export async function findFeed<Message>(
  service: StreamService,
  name: string,
): Promise<Feed<Message> | undefined> {
  const prefix = checkedPrefix(name);
  await service.order.afterWrites(name);
  const { exists } = await service.perform('hasFeed', { prefix }).catch(throwCallError);
  return exists ? feedAt(service, prefix) : undefined;
}

function checkedPrefix(name: string): string {
  if (typeof name !== 'string')
    throw invalid(`the prefix of a feed must be a string such as 'orders/', got ${shown(name)}`);
  checkNotPattern(name);
  const prefix = name.length > textBytesMax ? name : canonicalName(name);
  if (prefix.length > textBytesMax)
    throw invalid(`the prefix of a feed exceeds the limit of ${textBytesMax} bytes`);
  if (prefix.startsWith(schedulesPrefix))
    throw invalid(`the prefix ${schedulesPrefix} is reserved for schedules, and has no feed`);
  return prefix;
}

function feedAt<Message>(service: StreamService, prefix: string): Feed<Message> {
  return {
    read: (options = {}) =>
      interruptible((onInterrupt) => entriesOf<Message>(service, prefix, options, onInterrupt)),
    async remove(options?: unknown) {
      checkNoOptions('remove', options);
      await service.perform('record', { op: 'feed', prefix, exists: false }).catch(throwCallError);
    },
  };
}

async function* entriesOf<Message>(
  service: StreamService,
  prefix: string,
  options: FeedReadOptions,
  onInterrupt: OnInterrupt,
): AsyncGenerator<FeedEntry<Message>, void> {
  checkOptions('read', options, readTypes);
  checkOneStart('read', options);
  const { follow = false, signal } = options;
  const scope = new Scope(service.clock, 'read', { signal });
  const ended = new AbortController();
  scope.onAbort(() => ended.abort(scope.reason));
  if (follow) onInterrupt(() => scope.abort(new LogLogError('CANCELLED', 'the read has ended')));
  let release: (() => void) | undefined;
  try {
    if (scope.reason !== undefined) throw scope.reason;
    const followers = follow ? service.ownFollowers : service.lastingReads;
    release = followers.hold(() => ended.abort(callError(shuttingDown())));
    const range = await untilAborted(locate(service, prefix, options, ended.signal), ended.signal);
    const to = follow && options.to === undefined ? undefined : range.to;
    let left = options.limit ?? Infinity;
    const pageAfter = (after: string, skipsTrimmed = false): Promise<FeedPage> => {
      const limit = Math.min(left, Number.MAX_SAFE_INTEGER);
      const request = { prefix, after, to, limit, skipsTrimmed };
      const read = async (): Promise<FeedPage> => {
        if (ended.signal.aborted) throw new LogLogError('CANCELLED', 'the read has ended');
        return service.perform('feedPage', request, ended.signal);
      };
      return untilAborted(follow ? throughOutages(service, read) : read(), ended.signal);
    };
    for (let next = pageAfter(range.from, (options.from ?? 'start') === 'start'); ;) {
      const page: FeedPage = await next;
      const entries = entriesIn(page.bytes);
      left -= entries.length;
      const isDone = left === 0 || (page.isLast && to !== undefined);
      // The replica reads the next page while the loop processes this one.
      if (!isDone && !page.isLast) next = service.nextTurn().then(() => pageAfter(page.next));
      next.catch(() => {}); // the loop may end before it needs that page
      if (follow && entries.length > 0) noteDelivery();
      const positions = new FeedPositions(page.feed, page.lineages);
      for (const entry of entries) {
        if (ended.signal.aborted) throw reasonOf(ended.signal);
        yield entryOf<Message>(entry, positions, page.horizon);
      }
      if (isDone) return;
      if (page.isLast) next = pageAfter(page.next);
    }
  } catch (error) {
    // Without `follow`, a read that ends normally is complete.
    if (error === scope.reason && follow) return;
    throw callError(error);
  } finally {
    release?.();
    scope.end();
    ended.abort(new LogLogError('CANCELLED', 'the read has ended'));
  }
}

async function locate(
  service: StreamService,
  prefix: string,
  { from = 'start', to = 'end', since, last }: FeedReadOptions,
  signal: AbortSignal,
): Promise<FeedRange> {
  const sinceMs = since === undefined ? undefined : timeOf(since, service.clock.wallMs());
  await service.order.afterWrites('');
  let range: FeedRange | undefined;
  while (range === undefined) {
    if (signal.aborted) throw reasonOf(signal);
    ({ range } = await service.perform('locateFeed', { prefix, from, to, sinceMs }));
  }
  if (last === undefined || last === Infinity) return range;
  let scan: FeedScan = { position: range.to, left: last };
  while (scan.left > 0 && !signal.aborted) {
    scan = await service.perform('scanFeed', { prefix, ...scan });
    await service.nextTurn();
  }
  return { from: scan.position, to: range.to };
}

function entryOf<Message>(
  entry: StoredEntry,
  positions: FeedPositions,
  horizon: number,
): FeedEntry<Message> {
  const { command, timeMs, offsetId, end, check, isJson, page, dataAt, nextAt } = entry;
  const [path, bytes] = [pathOf(entry), page.subarray(dataAt, nextAt)];
  const data = isJson ? asArray(bytes) : Buffer.from(bytes);
  return {
    path,
    position: positions.format(command === 0 ? { path, end } : entry, horizon),
    time: new Date(timeMs),
    nextOffset: offsetToken({ id: offsetId }, { position: end, check }),
    data,
    messages: isJson ? (JSON.parse(data.toString()) as Message[]) : [],
  };
}
