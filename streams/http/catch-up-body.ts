/**
 * The body of a catch-up read. Some clients treat one response as the whole stream, so it extends to the tail, and is
 * read from the store only as fast as the client receives it.
 */
import type { StreamData } from '../chunks.js';
import { asArray } from '../json-messages.js';
import { Rejected } from '../rejected.js';
import { readBytes, readPage } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';
import { isJson } from '../stream-record.js';
import type { Gateway } from './gateway.js';
import { incompleteBytes } from './live-page.js';
import type { StreamedBody } from './responses.js';

/** Bytes read from the store in one turn of the event loop. Longer bodies are streamed. */
export const pieceBytes = 64 * 2 ** 10;

/** The length of the longest UTF-8 sequence. */
const characterBytesMax = 4;

/** The bytes of a stream that a response covers. */
export interface StreamRange {
  readonly stream: StreamRecord;
  readonly from: number;
  readonly to: number;
}

/** Up to the tail, or to the last whole character of the append that reaches `catchUpBytesMax`. */
export function catchUpRange(
  { parts }: Gateway,
  store: StreamData,
  stream: StreamRecord,
  from: number,
): StreamRange {
  const limit = from + Math.max(parts.catchUpBytesMax, characterBytesMax);
  const end = limit < stream.tail ? readPage(store, stream, limit - 1, 1).next : stream.tail;
  if (end === stream.tail) return { stream, from, to: end };
  const last = readBytes(store, stream, end - characterBytesMax, end);
  return { stream, from, to: end - incompleteBytes(stream, last) };
}

export function catchUpBody(
  gateway: Gateway,
  store: StreamData,
  path: string,
  range: StreamRange,
): Buffer | StreamedBody {
  const { stream, from, to } = range;
  if (to - from <= pieceBytes) return pageBody(stream, readBytes(store, stream, from, to));
  // If tiered data is unavailable, the request fails now, while it can still get an error status.
  readBytes(store, stream, from, from + 1);
  // In JSON, two brackets replace the comma after the last message.
  const length = to - from + (isJson(stream.contentType) ? 1 : 0);
  return { length, pieces: piecesOf(gateway, path, range) };
}

export function pageBody({ contentType }: StreamRecord, bytes: Buffer): Buffer {
  return isJson(contentType) ? asArray(bytes) : bytes;
}

/** Throws 410 if a read that began in `first` cannot continue at this position. */
export function checkReadable(first: StreamRecord, current: StreamRecord, position: number): void {
  if (current.id === first.id && current.start <= position) return;
  throw new Rejected(410, 'the stream was deleted or trimmed during the read; read again from -1');
}

async function* piecesOf(
  gateway: Gateway,
  path: string,
  { stream, from, to }: StreamRange,
): AsyncGenerator<Buffer, void> {
  const isArray = isJson(stream.contentType);
  const end = isArray ? to - 1 : to;
  const release = gateway.renewals.hold(path, stream);
  try {
    if (isArray) yield Buffer.from('[');
    for (let position = from; position < end; position += pieceBytes) {
      yield await gateway.read(path, (data, current) => {
        checkReadable(stream, current, position);
        return readBytes(data, current, position, Math.min(position + pieceBytes, end));
      });
      await new Promise<void>((resolve) => gateway.parts.clock.soon(resolve));
    }
    if (isArray) yield Buffer.from(']');
  } finally {
    release();
  }
}
