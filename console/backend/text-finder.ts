/** Finds text in bytes, ignoring case. Positions are byte offsets, also in data that is not valid UTF-8. */
import { printable } from '../../common/printable.js';
import { LogLogError } from '../../proto/errors.js';
import type { Excerpt } from './console-messages.js';
import { searchTextLengthMax } from './console-messages.js';

const bytesBeforeMax = 40;
const bytesAfterMax = 160;
const lineFeed = 0x0a;

/** The lower case of each character of two UTF-8 bytes (Latin, Greek, Cyrillic), where it has two bytes as well. */
const lowerCases = Uint16Array.from({ length: 0x800 }, (_, code) => {
  const lower = String.fromCharCode(code).toLowerCase().replace('ς', 'σ');
  return Buffer.byteLength(lower) === 2 && lower.length === 1 ? lower.charCodeAt(0) : code;
});

export interface Found {
  readonly excerpt: Excerpt;
  /** Where the match starts. */
  readonly at: number;
  /** The range of the excerpt. */
  readonly start: number;
  readonly end: number;
}

export class TextFinder {
  readonly #wanted: Buffer;

  constructor(text: string) {
    if (text.length === 0 || text.length > searchTextLengthMax) {
      const message = `the text to search for must have 1 to ${searchTextLengthMax} characters, got ${text.length}`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    this.#wanted = folded(Buffer.from(text));
  }

  /** The length of a match. */
  get bytes(): number {
    return this.#wanted.length;
  }

  /** Omits a match that lies within the excerpt of the previous one. */
  *matchesIn(data: Buffer, from = 0): Generator<Found, void> {
    const lower = folded(data);
    for (let at = lower.indexOf(this.#wanted, from); at >= 0;) {
      const found = foundAt(data, at, at + this.bytes);
      yield found;
      at = lower.indexOf(this.#wanted, found.end - this.bytes + 1);
    }
  }
}

/** A copy in lower case, of the same length. */
function folded(data: Buffer): Buffer {
  const copy = Buffer.from(data);
  for (let i = 0; i < copy.length; i += 1) {
    const byte = copy[i] ?? 0;
    if (byte >= 0x41 && byte <= 0x5a) copy[i] = byte | 0x20;
    else if (byte >= 0xc2 && byte <= 0xdf && isContinuation(copy[i + 1])) {
      const code = lowerCases[((byte & 0x1f) << 6) | ((copy[i + 1] ?? 0) & 0x3f)] ?? 0;
      copy[i] = 0xc0 | (code >> 6);
      copy[i + 1] = 0x80 | (code & 0x3f);
    }
  }
  return copy;
}

function isContinuation(byte = 0): boolean {
  return (byte & 0xc0) === 0x80;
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
  return { excerpt, at, start, end };
}
