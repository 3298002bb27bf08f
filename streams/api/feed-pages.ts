/** What the reads and the consumers of a feed share: the bounds of a read, and the entries in its pages. */
import { timeOf } from '../../client/read/read-options.js';
import { reasonOf } from '../../common/call-scope.js';
import type { FeedRange, FeedScan } from '../service/feed-reads.js';
import type { StreamService } from '../service/stream-service.js';
import type { StoredEntry } from '../state/feed-entries.js';
import { pathOf } from '../state/feed-entries.js';
import type { FeedPositions } from '../state/feed-positions.js';
import { isPosition } from '../state/feed-positions.js';
import { asArray } from '../state/json-messages.js';
import { offsetToken } from '../state/stream-record.js';
import type { FeedEntry, FeedReadOptions } from './feed-options.js';

export const positionType = {
  what: "the position of a feed's entry, 'start' or 'end'",
  code: 'OFFSET_INVALID',
  accepts: (value: unknown): boolean => value === 'start' || value === 'end' || isPosition(value),
} as const;

/** A read from a position has that position's horizon. Any other skips what has been trimmed when it begins. */
export function skipsTrimmed({ from = 'start' }: Pick<FeedReadOptions, 'from'>): boolean {
  return from === 'start';
}

export async function locate(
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
  return { ...range, from: scan.position };
}

export function entryOf<Message>(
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
