/** The range that a direct read covers. */
import { findLast, startOfRange } from '../service/last-appends.js';
import type { ResolvedOffset, StreamPage } from '../service/read-operations.js';
import type { StreamService } from '../service/stream-service.js';
import type { ListedAppend } from '../state/stream-offsets.js';
import { trimmed } from '../state/stream-offsets.js';
import { pageBytesMax } from '../state/stream-page.js';
import type { StreamReadOptions } from './call-arguments.js';
import { protocolOffset } from './call-arguments.js';

export type Page = Omit<StreamPage, 'isInsideLineBreak'>;

type RangeEnd = Pick<ResolvedOffset, 'position' | 'offset'>;

export interface ReadRange {
  readonly start: ResolvedOffset;
  /** Set if the read must not return anything after it. */
  readonly end?: RangeEnd;
  /** Set if this page is the whole range, so that the read needs no further operation. */
  readonly whole?: Page | undefined;
}

/** Resolves with undefined only if the signal in the options is aborted. */
export async function locateRange(
  service: StreamService,
  path: string,
  options: StreamReadOptions,
): Promise<ReadRange | undefined> {
  const { last, follow = false, perAppend = false, signal } = options;
  const from = protocolOffset(options.from ?? 'start');
  const before = protocolOffset(options.to ?? options.before ?? 'end');
  if (last === undefined && options.to !== undefined) {
    const start = await service.perform('locate', { path, offset: from, isRead: true, to: before });
    const { stream, end = start } = start;
    if (end.position > start.position) return { start, end };
    const { position, offset } = start;
    const whole = { stream, position, offset, bytes: Buffer.alloc(0), isUpToDate: true };
    return { start, end: start, whole };
  }
  if (last === undefined) {
    const request = {
      path,
      offset: from,
      isRead: true,
      ...(!follow && { withRest: { perAppend } }),
    };
    const start = await service.perform('locate', request);
    const { stream, rest, bytes } = start;
    const whole = rest &&
      bytes && { ...rest, stream, bytes, position: stream.tail, isUpToDate: true };
    return { start, whole };
  }
  const isEndless = follow && options.to === undefined;
  const firstBytesMax = isEndless || perAppend ? 0 : pageBytesMax;
  const request = { path, last, before, perAppend, firstBytesMax };
  const range = await findLast(service, request, () => signal?.aborted === true);
  if (range === undefined) return undefined;
  const start = startOfRange(range);
  if (isEndless) return { start };
  const { stream, position, offset, bytes } = range;
  const end = { position, offset };
  if (bytes.length < position - range.from) return { start, end };
  const whole = { ...end, stream, bytes, isUpToDate: true, ...(perAppend && { appends: [] }) };
  return { start, end, whole };
}

/** The part of a page before `end`. */
export function pageBefore(page: Page, end: RangeEnd): Page {
  if (page.position <= end.position) return page;
  const length = page.bytes.length - (page.position - end.position);
  // The first page has skipped the whole range, and an empty result would look like the start of the stream.
  if (length <= 0) throw trimmed(page.stream, end.offset);
  const shortened = { ...page, ...end, bytes: page.bytes.subarray(0, length) };
  if (page.appends === undefined) return shortened;
  const appends: ListedAppend[] = [];
  let left = length;
  for (const append of page.appends) {
    const [appendLength, , timeMs] = append;
    appends.push(appendLength < left ? append : [left, end.offset, timeMs]);
    left -= appendLength;
    if (left <= 0) break;
  }
  return { ...shortened, appends };
}
