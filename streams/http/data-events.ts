/** Encodes stream data as the `data:` fields of Server-Sent Events. */
import type { StreamData } from '../chunks.js';
import { asArray } from '../json-messages.js';
import { readBytes } from '../stream-page.js';
import type { StreamRecord } from '../stream-record.js';
import { isJson, offsetToken } from '../stream-record.js';
import { isText, readLivePage } from './live-page.js';

/** An event is longer only if a single append is. A slow reader keeps one in memory. */
const eventBytesMax = 64 * 2 ** 10;

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const space = 0x20;
const nextField = Buffer.from('\ndata:');

export interface DataEvent {
  /** Empty if there is no data to send. */
  readonly fields: string;
  readonly next: number;
  readonly isUpToDate: boolean;
}

/** Caches the last event, because readers at the same position are served one after another. */
export class DataEvents {
  #last: (DataEvent & { readonly key: string }) | undefined;

  read(store: StreamData, stream: StreamRecord, from: number): DataEvent {
    if (from === stream.tail) return { fields: '', next: from, isUpToDate: true };
    const key = `${offsetToken(stream, from)} ${stream.start} ${stream.tail} ${stream.isClosed}`;
    if (this.#last?.key === key) return this.#last;
    const { bytes, next, isUpToDate } = readLivePage(store, stream, from, eventBytesMax);
    // The previous event has already delivered the CR of this CRLF as a line break.
    const isInsideLineBreak =
      isText(stream) &&
      bytes[0] === lineFeed &&
      from > stream.start &&
      readBytes(store, stream, from - 1, from)[0] === carriageReturn;
    const fields = fieldsOf(stream, bytes.subarray(isInsideLineBreak ? 1 : 0));
    this.#last = { key, fields, next, isUpToDate };
    return this.#last;
  }
}

function fieldsOf(stream: StreamRecord, bytes: Buffer): string {
  if (bytes.length === 0) return '';
  if (isJson(stream.contentType)) return textFields(asArray(bytes));
  return isText(stream) ? textFields(bytes) : `data:${bytes.toString('base64')}\n`;
}

/**
 * One field per line, so that data cannot inject fields. Parsers strip one space after the colon, so a line that starts
 * with a space gets a second one. This works on bytes because splitting millions of lines into strings takes seconds.
 */
function textFields(text: Buffer): string {
  let lines = 1;
  for (let i = 0; i < text.length; i += 1) {
    if (text[i] === lineFeed || text[i] === carriageReturn) lines += 1;
  }
  const fields = Buffer.allocUnsafe(text.length + lines * nextField.length);
  let length = fields.write(text[0] === space ? 'data: ' : 'data:');
  for (let i = 0; i < text.length; i += 1) {
    const byte = text[i] ?? 0;
    if (byte !== lineFeed && byte !== carriageReturn) {
      fields[length++] = byte;
      continue;
    }
    if (byte === carriageReturn && text[i + 1] === lineFeed) i += 1;
    for (let j = 0; j < nextField.length; j += 1) fields[length++] = nextField[j] ?? 0;
    if (text[i + 1] === space) fields[length++] = space;
  }
  return `${fields.toString('utf8', 0, length)}\n`;
}
