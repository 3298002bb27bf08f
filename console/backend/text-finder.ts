/**
 * Finds text in bytes, ignoring case: as it is, with JSON escapes, or as the page displays the bytes. Positions are byte
 * offsets, also in data that is not valid UTF-8.
 */
import { printable } from '../../common/printable.js';
import { LogLogError } from '../../proto/errors.js';
import type { Excerpt } from './console-messages.js';
import { searchTextLengthMax } from './console-messages.js';
import { isContinuation } from './data-slices.js';
import { escapeBytesMax, mayHaveEscapes, Unescaped, writeUtf8 } from './json-escapes.js';
import { Compacted } from './white-space.js';

const bytesBeforeMax = 40;
const bytesAfterMax = 160;
const lineFeed = 0x0a;

/** The lower case of each character up to the last block of Greek, where it has as many UTF-8 bytes. */
const lowerCases = Uint16Array.from({ length: 0x2000 }, (_, code) => {
  const character = String.fromCharCode(code);
  const lower = character.toLowerCase().replace('ς', 'σ');
  const fits = lower.length === 1 && Buffer.byteLength(lower) === Buffer.byteLength(character);
  return fits ? lower.charCodeAt(0) : code;
});

type Range = readonly [start: number, end: number];

export interface Found {
  readonly excerpt: Excerpt;
  /** The range of the match. */
  readonly at: number;
  readonly matchEnd: number;
  /** The range of the excerpt. */
  readonly start: number;
  readonly end: number;
}

export class TextFinder {
  /** The length of a match in which every character is escaped. */
  readonly bytesMax: number;
  readonly #wanted: Buffer;
  /** Set if the stored bytes may be spaced differently, or the text may have been copied from the page. */
  readonly #compacted: Buffer | undefined;

  constructor(text: string) {
    if (text.length === 0 || text.length > searchTextLengthMax) {
      const message = `the text to search for must have 1 to ${searchTextLengthMax} characters, got ${text.length}`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    this.#wanted = folded(Buffer.from(text));
    const stored = asStored(text);
    const mayDiffer = stored !== text || /[\s{}[\],:]/.test(text);
    this.#compacted = mayDiffer ? folded(new Compacted(Buffer.from(stored)).data) : undefined;
    this.bytesMax = escapeBytesMax * text.length;
  }

  /** Omits a match that overlaps the previous one, or lies within its excerpt. */
  *matchesIn(data: Buffer, from = 0): Generator<Found, void> {
    const rest = data.subarray(from);
    let previous: Found | undefined;
    for (const [start, end] of merged(this.#rangesIn(rest), this.#escapedRangesIn(rest))) {
      if (previous && (from + start < previous.matchEnd || from + end <= previous.end)) continue;
      previous = foundAt(data, from + start, from + end);
      yield previous;
    }
  }

  #rangesIn(data: Buffer): Generator<Range, void> {
    return merged(rangesOf(this.#wanted, data), this.#compactedRangesIn(data));
  }

  *#escapedRangesIn(data: Buffer): Generator<Range, void> {
    if (!mayHaveEscapes(data)) return;
    const unescaped = new Unescaped(data);
    let previousEnd = 0;
    for (const [start, end] of this.#rangesIn(unescaped.data)) {
      // `sourceIndexOf` cannot go back for a range that overlaps the previous one.
      if (start < previousEnd) continue;
      previousEnd = end;
      yield [unescaped.sourceIndexOf(start), unescaped.sourceIndexOf(end)];
    }
  }

  *#compactedRangesIn(data: Buffer): Generator<Range, void> {
    if (this.#compacted === undefined) return;
    const compacted = new Compacted(data);
    for (const [start, end] of rangesOf(this.#compacted, compacted.data))
      yield [compacted.sourceIndexOf(start), compacted.sourceIndexOf(end - 1) + 1];
  }
}

/** Undoes what the page adds to data: the indentation around a piece of JSON, and the escapes of invisible characters. */
function asStored(text: string): string {
  const trimmed = /["{}[\]]/.test(text) ? text.trim() : text;
  return trimmed.replace(/\\u([\da-f]{4})/g, (escape, digits: string) => {
    const character = String.fromCharCode(Number.parseInt(digits, 16));
    return /[\p{Cc}\p{Cf}]/u.test(character) ? character : escape;
  });
}

function* rangesOf(wanted: Buffer, data: Buffer): Generator<Range, void> {
  const lower = folded(data);
  for (let at = lower.indexOf(wanted); at >= 0;) {
    const end = at + wanted.length;
    yield [at, end];
    at = lower.indexOf(wanted, end);
  }
}

/** In the order of their starts. */
function* merged(first: Iterable<Range>, second: Generator<Range, void>): Generator<Range, void> {
  let other = second.next();
  for (const range of first) {
    for (; !other.done && other.value[0] < range[0]; other = second.next()) yield other.value;
    yield range;
  }
  for (; !other.done; other = second.next()) yield other.value;
}

/** A copy in lower case, of the same length. */
function folded(data: Buffer): Buffer {
  const copy = Buffer.from(data);
  for (let i = 0; i < copy.length; i += 1) {
    const byte = copy[i] ?? 0;
    if (byte >= 0x41 && byte <= 0x5a) copy[i] = byte | 0x20;
    else if (byte >= 0xc2 && byte <= 0xdf && isContinuation(copy[i + 1])) {
      writeUtf8(copy, i, lowerCases[((byte & 0x1f) << 6) | ((copy[i + 1] ?? 0) & 0x3f)] ?? 0);
    } else if (byte === 0xe1 && isContinuation(copy[i + 1]) && isContinuation(copy[i + 2])) {
      const code = 0x1000 | (((copy[i + 1] ?? 0) & 0x3f) << 6) | ((copy[i + 2] ?? 0) & 0x3f);
      writeUtf8(copy, i, lowerCases[code] ?? code);
    }
  }
  return copy;
}

/** The excerpt stays within the line of the match, and has whole characters. */
function foundAt(data: Buffer, at: number, matchEnd: number): Found {
  let start = at;
  while (start > Math.max(0, at - bytesBeforeMax) && data[start - 1] !== lineFeed) start -= 1;
  while (start < at && isContinuation(data[start])) start += 1;
  let end = matchEnd;
  while (end < Math.min(data.length, matchEnd + bytesAfterMax) && data[end] !== lineFeed) end += 1;
  while (end > matchEnd && isContinuation(data[end])) end -= 1;
  const text = (from: number, to: number): string => printable(data.toString('utf8', from, to));
  const ellipsis = (next = lineFeed): string => (next === lineFeed ? '' : '…');
  const excerpt = {
    before: ellipsis(data[start - 1]) + text(start, at),
    match: text(at, matchEnd),
    after: text(matchEnd, end) + ellipsis(data[end]),
  };
  return { excerpt, at, matchEnd, start, end };
}
