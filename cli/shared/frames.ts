/**
 * Splits a stream of bytes into entries, and frames entries to join them again. At most one group of
 * entries and one chunk are in memory.
 */
import { markedEncodingOf } from '../../common/text.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { entryBytesMax, entryLengthBytes } from '../../proto/limits.js';

/** `u32` puts the length before each entry: four bytes, little-endian. */
export const inputFrames = ['text', 'line', 'whole', 'u32'] as const;
export const outputFrames = ['none', 'line', 'u32'] as const;
export type OutputFrame = (typeof outputFrames)[number];

export type Framing =
  | { readonly type: (typeof inputFrames)[number] }
  | { readonly type: 'split'; readonly bytes: number };

export interface Chunks extends AsyncIterable<Buffer> {
  /** Rejects if the input has been cut off. Called before its end completes an entry. */
  confirmEnd?(): Promise<void>;
}

const newline = 0x0a;
const lineEnd = Buffer.of(newline);
const carriageReturn = 0x0d;
const utf8Mark = Buffer.from('\ufeff');
const u32Bytes = 4;

/** A group is appended atomically, so it must not exceed the smallest size to which a client limits its batches. */
const groupBytesMax = 32 * 1024;

/** Finds entries synchronously, because a promise for each would cost more than appending it. */
interface Splitter {
  /** The entries that end in this chunk. */
  split(chunk: Buffer): Iterable<Buffer>;
  /** The entries that the end of the input completes. */
  finish(): Iterable<Buffer>;
}

/** Throws ENTRY_TOO_LARGE, and BAD_FRAMING for truncated `u32` input. */
export async function* entriesOf(chunks: Chunks, framing: Framing): AsyncGenerator<Buffer, void> {
  for await (const group of groupsOf(chunks, framing)) yield* group;
}

/** Like `entriesOf`, but yields small entries together. It never waits for more input to fill a group. */
export async function* groupsOf(chunks: Chunks, framing: Framing): AsyncGenerator<Buffer[], void> {
  const splitter = splitterOf(framing);
  for await (const chunk of chunks) yield* grouped(splitter.split(chunk));
  const rest = [...splitter.finish()];
  if (rest.length > 0) await chunks.confirmEnd?.();
  yield* grouped(rest);
}

/** The entries before an error are yielded before it is thrown. */
function* grouped(entries: Iterable<Buffer>): Generator<Buffer[], void> {
  let group: Buffer[] = [];
  let bytes = 0;
  try {
    for (const entry of entries) {
      const framedBytes = entryLengthBytes + entry.length;
      if (group.length > 0 && bytes + framedBytes > groupBytesMax) {
        yield group;
        [group, bytes] = [[], 0];
      }
      group.push(entry);
      bytes += framedBytes;
    }
  } catch (error) {
    if (group.length > 0) yield group;
    throw error;
  }
  if (group.length > 0) yield group;
}

function splitterOf(framing: Framing): Splitter {
  switch (framing.type) {
    case 'line':
      return lines();
    case 'text':
      return textLines();
    case 'whole':
      return whole();
    case 'u32':
      return lengthPrefixed();
    case 'split':
      return slices(framing.bytes);
  }
}

export function frameEntry(entry: Buffer, frame: OutputFrame): Buffer[] {
  switch (frame) {
    case 'none':
      return [entry];
    case 'line':
      return [entry, lineEnd];
    case 'u32': {
      const length = Buffer.alloc(u32Bytes);
      length.writeUInt32LE(entry.length);
      return [length, entry];
    }
  }
}

/** Without newlines. The last line needs none. A blank line is an empty entry. */
function lines(): Splitter {
  const begun = new ByteQueue();
  return {
    *split(chunk) {
      let start = 0;
      for (let end = chunk.indexOf(newline); end !== -1; end = chunk.indexOf(newline, start)) {
        const part = chunk.subarray(start, end);
        checkLength(begun.length + part.length);
        start = end + 1;
        if (begun.length === 0) {
          yield part;
        } else {
          begun.push(part);
          yield begun.take(begun.length);
        }
      }
      begun.push(chunk.subarray(start));
      checkLength(begun.length);
    },
    finish: () => begun.takeRest(),
  };
}

/** Like `lines`, but strips the CR of CRLF and a byte order mark. Rejects UTF-16, and a NUL, which text does not have. */
function textLines(): Splitter {
  const raw = lines();
  let isFirst = true;
  let hasNul = false;
  let readBytes = 0;
  function* stripped(found: Iterable<Buffer>): Generator<Buffer, void> {
    for (const line of found) {
      const mark = isFirst ? markedEncodingOf(line) : null;
      if (mark !== null && mark !== 'utf-8') throw notText('is UTF-16; convert it to UTF-8');
      if (hasNul && line.includes(0)) throw nulError();
      isFirst = false;
      const start = mark === null ? 0 : utf8Mark.length;
      yield line.subarray(start, line.at(-1) === carriageReturn ? -1 : undefined);
    }
  }
  return {
    split(chunk) {
      const nul = chunk.indexOf(0);
      hasNul ||= nul !== -1;
      // The first length prefix of an export has a NUL, possibly after a byte that looks like a newline.
      const isExport = nul !== -1 && readBytes + nul < u32Bytes && markedEncodingOf(chunk) === null;
      if (isExport) throw nulError();
      readBytes += chunk.length;
      return stripped(raw.split(chunk));
    },
    // An editor can save an empty file as only a byte order mark.
    finish: () => stripped([...raw.finish()].filter((rest) => !isFirst || !rest.equals(utf8Mark))),
  };
}

function nulError(): LogLogError {
  return notText(
    'has a NUL byte, so it is binary, or UTF-16 without a byte order mark; pass --frame u32 for an export, --frame whole for one file, or --frame line to keep the bytes of each line',
  );
}

function notText(problem: string): LogLogError {
  return new LogLogError('BAD_FRAMING', `the input ${problem}`);
}

/** The whole input as one entry. Empty input has none. */
function whole(): Splitter {
  const bytes = new ByteQueue();
  return {
    split(chunk) {
      bytes.push(chunk);
      checkLength(bytes.length);
      return [];
    },
    finish: () => bytes.takeRest(),
  };
}

function lengthPrefixed(): Splitter {
  const bytes = new ByteQueue();
  let length: number | undefined;
  return {
    *split(chunk) {
      bytes.push(chunk);
      while (bytes.length >= (length ?? u32Bytes)) {
        if (length === undefined) {
          length = bytes.take(u32Bytes).readUInt32LE();
          checkLength(length);
        } else {
          yield bytes.take(length);
          length = undefined;
        }
      }
    },
    finish() {
      if (length === undefined && bytes.length === 0) return [];
      const missing = length === undefined ? 'a length' : `an entry of ${length} bytes`;
      throw new LogLogError('BAD_FRAMING', `input ends in the middle of ${missing}`);
    },
  };
}

/** The last slice may be shorter. */
function slices(size: number): Splitter {
  checkLength(size);
  const bytes = new ByteQueue();
  return {
    *split(chunk) {
      bytes.push(chunk);
      while (bytes.length >= size) yield bytes.take(size);
    },
    finish: () => bytes.takeRest(),
  };
}

function checkLength(bytes: number): void {
  if (bytes <= entryBytesMax) return;
  const message = `entry exceeds the limit of ${entryBytesMax} bytes; split the input with --split`;
  throw new LogLogError('ENTRY_TOO_LARGE', message, { limit: entryBytesMax });
}

/** Takes bytes in chunks of one size and hands them out in another. */
class ByteQueue {
  #parts: Buffer[] = [];
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** Keeps a reference: do not write to `part` afterwards. */
  push(part: Buffer): void {
    if (part.length === 0) return;
    this.#parts.push(part);
    this.#length += part.length;
  }

  /** Returns all bytes as one entry, or no entry if there are none. */
  takeRest(): Buffer[] {
    return this.#length > 0 ? [this.take(this.#length)] : [];
  }

  /** Copies only if the bytes arrived in several parts. */
  take(count: number): Buffer {
    assert(count <= this.#length, 'the queue holds the bytes that are taken');
    const taken: Buffer[] = [];
    let missing = count;
    let used = 0;
    for (const part of this.#parts) {
      if (part.length > missing) break;
      taken.push(part);
      missing -= part.length;
      used++;
    }
    this.#parts.splice(0, used);
    const [first] = this.#parts;
    if (missing > 0 && first !== undefined) {
      taken.push(first.subarray(0, missing));
      this.#parts[0] = first.subarray(missing);
    }
    this.#length -= count;
    const [only] = taken;
    return taken.length === 1 && only !== undefined ? only : Buffer.concat(taken, count);
  }
}
