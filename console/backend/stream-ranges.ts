/** Selects what one screen shows from consecutive pages of a stream. A range ends with a whole line if it has one. */
import type { StreamPlace, StreamRange } from './console-messages.js';
import { sliceBytesMax } from './console-messages.js';
import { characterStart } from './data-slices.js';
import type { SearchedPage } from './stream-search.js';

const lineFeed = 0x0a;

/** Consecutive pages, and the place after them. */
export interface Span {
  readonly pages: readonly SearchedPage[];
  readonly end: StreamPlace;
  /** The first page starts with the oldest data of the stream. */
  readonly isFirst: boolean;
}

/** The range that begins at the position `start` in the data of the pages. */
export function rangeFrom(span: Span, start: number): StreamRange {
  const data = dataOf(span);
  const limit = start + sliceBytesMax;
  if (limit >= data.length) return rangeOf(span, data, start, data.length);
  const lineEnd = data.lastIndexOf(lineFeed, limit - 1) + 1;
  return rangeOf(span, data, start, lineEnd > start ? lineEnd : characterStart(data, limit));
}

/** The range that ends with the pages. */
export function lastRange(span: Span): StreamRange {
  const data = dataOf(span);
  const limit = data.length - sliceBytesMax;
  if (limit <= 0) return rangeOf(span, data, 0, data.length);
  const lineStart = data.subarray(0, -1).indexOf(lineFeed, limit - 1) + 1;
  return rangeOf(span, data, lineStart || characterStart(data, limit), data.length);
}

function dataOf({ pages }: Span): Buffer {
  return Buffer.concat(pages.map(({ data }) => data));
}

function rangeOf(span: Span, data: Buffer, start: number, end: number): StreamRange {
  return {
    data: data.toString('base64', start, end),
    start: placeOf(span, start),
    end: placeOf(span, end),
    isFirst: span.isFirst && start === 0,
  };
}

function placeOf({ pages, end }: Span, position: number): StreamPlace {
  let at = position;
  for (const { from, data } of pages) {
    if (at < data.length) return { from, at };
    at -= data.length;
  }
  return end;
}
