/** Decodes the escape sequences of JSON strings wherever they occur in data, which need not be valid JSON. */

const backslash = 0x5c;
const letterU = 0x75;

/** The length of `\uXXXX`, which stands for one UTF-16 code unit. */
export const escapeBytesMax = 6;

const shortEscapes = new Map(
  Array.from('"\\/bfnrt', (letter, i) => [letter.charCodeAt(0), '"\\/\b\f\n\r\t'.charCodeAt(i)]),
);

interface Escape {
  readonly codePoint: number;
  readonly bytes: number;
}

export class Unescaped {
  /** UTF-8, and never longer than the source. */
  readonly data: Buffer;
  readonly #source: Buffer;
  #index = 0;
  #sourceIndex = 0;

  constructor(source: Buffer) {
    const data = Buffer.alloc(source.length);
    let length = 0;
    for (let at = 0; at < source.length;) {
      const escape = escapeAt(source, at);
      if (escape === undefined) data[length++] = source[at] ?? 0;
      else length = writeUtf8(data, length, escape.codePoint);
      at += escape?.bytes ?? 1;
    }
    this.data = data.subarray(0, length);
    this.#source = source;
  }

  /** The position in the source of the character at `index` in `data`. `index` must not decrease between calls. */
  sourceIndexOf(index: number): number {
    while (this.#index < index) {
      const escape = escapeAt(this.#source, this.#sourceIndex);
      this.#index += escape === undefined ? 1 : utf8Bytes(escape.codePoint);
      this.#sourceIndex += escape?.bytes ?? 1;
    }
    return this.#sourceIndex;
  }
}

export function mayHaveEscapes(data: Buffer): boolean {
  return data.includes(backslash);
}

/** Whether the byte at `at` follows a backslash that is not itself escaped. */
export function isEscaped(data: Buffer, at: number): boolean {
  let start = at;
  while (data[start - 1] === backslash) start -= 1;
  return (at - start) % 2 === 1;
}

function escapeAt(data: Buffer, at: number): Escape | undefined {
  if (data[at] !== backslash) return undefined;
  const unit = codeUnitAt(data, at);
  if (unit === undefined) {
    const codePoint = shortEscapes.get(data[at + 1] ?? 0);
    return codePoint === undefined ? undefined : { codePoint, bytes: 2 };
  }
  if (unit < 0xd800 || unit > 0xdfff) return { codePoint: unit, bytes: escapeBytesMax };
  const low = codeUnitAt(data, at + escapeBytesMax) ?? 0;
  if (unit > 0xdbff || low < 0xdc00 || low > 0xdfff) return undefined;
  const codePoint = 0x10000 + ((unit - 0xd800) << 10) + (low - 0xdc00);
  return { codePoint, bytes: 2 * escapeBytesMax };
}

function codeUnitAt(data: Buffer, at: number): number | undefined {
  if (data[at] !== backslash || data[at + 1] !== letterU) return undefined;
  let unit = 0;
  for (let i = at + 2; i < at + escapeBytesMax; i += 1) {
    const byte = data[i] ?? 0;
    const lower = byte | 0x20;
    if (byte >= 0x30 && byte <= 0x39) unit = unit * 16 + byte - 0x30;
    else if (lower >= 0x61 && lower <= 0x66) unit = unit * 16 + lower - 0x61 + 10;
    else return undefined;
  }
  return unit;
}

function utf8Bytes(codePoint: number): number {
  if (codePoint < 0x800) return codePoint < 0x80 ? 1 : 2;
  return codePoint < 0x10000 ? 3 : 4;
}

/** Returns the position after the character. `Buffer.write` for each one would block the node for seconds. */
export function writeUtf8(data: Buffer, at: number, codePoint: number): number {
  const bytes = utf8Bytes(codePoint);
  let rest = codePoint;
  for (let i = bytes - 1; i > 0; i -= 1, rest >>= 6) data[at + i] = 0x80 | (rest & 0x3f);
  data[at] = bytes === 1 ? rest : ((0xff00 >> bytes) & 0xff) | rest;
  return at + bytes;
}
