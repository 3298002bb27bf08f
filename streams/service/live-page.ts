/**
 * Pages for live readers. Clients decode each event or long-poll response separately, so a page of text must not end
 * inside a UTF-8 sequence. Appends often do, for example with the tokens of a language model.
 */
import type { StreamData } from '../state/chunks.js';
import { assert } from '../../proto/errors.js';
import type { DataPage } from '../state/stream-page.js';
import { readBytes, readPage } from '../state/stream-page.js';
import type { StreamRecord } from '../state/stream-record.js';
import { mediaType } from '../state/stream-record.js';

/** The length of the longest UTF-8 sequence. */
export const characterBytesMax = 4;

export interface LivePage extends DataPage {
  /** True if at most an incomplete character follows the page. */
  readonly isUpToDate: boolean;
}

export function isText({ contentType }: Pick<StreamRecord, 'contentType'>): boolean {
  return mediaType(contentType).startsWith('text/');
}

/** The page is empty only if it is up to date. */
export function readLivePage(
  store: StreamData,
  stream: StreamRecord,
  from: number,
  bytesMax: number,
): LivePage {
  let { bytes, next }: DataPage = readPage(store, stream, from, bytesMax);
  for (;;) {
    const isUpToDate = next === stream.tail;
    const held = isUpToDate && stream.isClosed ? 0 : incompleteBytes(stream, bytes);
    if (isUpToDate || held < bytes.length) {
      return { bytes: bytes.subarray(0, bytes.length - held), next: next - held, isUpToDate };
    }
    // The rest of the character is in an append that did not fit into the page.
    const more = readPage(store, stream, next, bytesMax);
    assert(more.next > next, 'a stream has data before its tail');
    bytes = Buffer.concat([bytes, more.bytes]);
    next = more.next;
  }
}

/** The start of the UTF-8 sequence that a position divides, or else the position itself. */
export function characterStart(store: StreamData, stream: StreamRecord, position: number): number {
  const from = Math.max(stream.start, position - (characterBytesMax - 1));
  if (!isText(stream) || from === position) return position;
  const bytes = readBytes(store, stream, from, position + 1);
  const isContinuation = ((bytes[position - from] ?? 0) & 0xc0) === 0x80;
  return isContinuation ? position - incompleteBytes(stream, bytes.subarray(0, -1)) : position;
}

/** The length of the incomplete UTF-8 sequence at the end of `bytes`; 0 unless the stream is UTF-8 text. */
export function incompleteBytes(stream: Pick<StreamRecord, 'contentType'>, bytes: Buffer): number {
  if (!isText(stream) || /charset=(?!"?utf-?8)/i.test(stream.contentType)) return 0;
  for (let length = 1; length <= Math.min(3, bytes.length); length += 1) {
    const byte = bytes[bytes.length - length] ?? 0;
    if ((byte & 0xc0) === 0x80) continue;
    const needed = byte > 0xf4 ? 1 : byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : byte >= 0xc2 ? 2 : 1;
    return needed > length ? length : 0;
  }
  return 0;
}
