/** Encodes stream data as the `data:` fields of Server-Sent Events. */
import { StringDecoder } from 'node:string_decoder';
import { asArray } from '../state/json-messages.js';
import { isText } from '../service/live-page.js';
import type { StreamPage } from '../service/read-operations.js';
import { isJson } from '../state/stream-record.js';

const carriageReturn = 0x0d;
const lineFeed = 0x0a;
const space = 0x20;
const nextField = Buffer.from('\ndata:');

/** Readers at the same position share a page, which is encoded once. */
const encoded = new WeakMap<StreamPage, string>();

/** The fields of a page that has all of its bytes. Empty if there is no data to send. */
export function dataFields(page: StreamPage): string {
  const { stream, bytes, isInsideLineBreak } = page;
  if (bytes.length === (isInsideLineBreak ? 1 : 0)) return '';
  let fields = encoded.get(page);
  if (fields === undefined) {
    const data = isJson(stream.contentType) ? asArray(bytes) : bytes;
    fields = `data:${new DataEncoder(page).end(data)}\n`;
    encoded.set(page, fields);
  }
  return fields;
}

/** Encodes what follows the first `data:` of an event, from pieces that may end anywhere. */
export class DataEncoder {
  readonly #isBinary: boolean;
  /** Withholds an incomplete character or base64 group until the next piece. */
  readonly #decoder: StringDecoder;
  #previous: number;

  constructor({ stream, isInsideLineBreak }: StreamPage) {
    this.#isBinary = !isText(stream) && !isJson(stream.contentType);
    this.#decoder = new StringDecoder(this.#isBinary ? 'base64' : 'utf8');
    // The previous event has already delivered the CR of a CRLF as a line break.
    this.#previous = isInsideLineBreak ? carriageReturn : lineFeed;
  }

  write(piece: Buffer): string {
    return this.#decoder.write(this.#isBinary ? piece : this.#inFields(piece));
  }

  end(piece?: Buffer): string {
    return (piece === undefined ? '' : this.write(piece)) + this.#decoder.end();
  }

  /**
   * One field per line, so that data cannot inject fields. Parsers strip one space after the colon, so a line that starts
   * with a space gets a second one. This works on bytes because splitting millions of lines into strings takes seconds.
   */
  #inFields(text: Buffer): Buffer {
    let lines = 1;
    for (let i = 0; i < text.length; i += 1) {
      if (text[i] === lineFeed || text[i] === carriageReturn) lines += 1;
    }
    const fields = Buffer.allocUnsafe(text.length + lines * nextField.length);
    let length = 0;
    let previous = this.#previous;
    for (let i = 0; i < text.length; i += 1) {
      const byte = text[i] ?? 0;
      if (byte !== lineFeed && byte !== carriageReturn) {
        if (byte === space && (previous === lineFeed || previous === carriageReturn))
          fields[length++] = space;
        fields[length++] = byte;
      } else if (byte === carriageReturn || previous !== carriageReturn) {
        for (let j = 0; j < nextField.length; j += 1) fields[length++] = nextField[j] ?? 0;
      }
      previous = byte;
    }
    this.#previous = previous;
    return fields.subarray(0, length);
  }
}
