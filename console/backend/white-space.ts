/**
 * Removes the differences in white space between stored data and text that was copied from the page, which indents JSON.
 * A search field also turns line breaks into spaces.
 */

const space = 0x20;

function tableOf(characters: string): Uint8Array {
  const table = new Uint8Array(256);
  for (const byte of Buffer.from(characters)) table[byte] = 1;
  return table;
}

const whiteSpace = tableOf(' \t\r\n');
const punctuation = tableOf('{}[],:');

/** Each run of white space becomes one space, or nothing if it is next to the punctuation of JSON. */
export class Compacted {
  /** Never longer than the source. */
  readonly data: Buffer;
  readonly #source: Buffer;
  #index = 0;
  #sourceIndex = 0;

  constructor(source: Buffer) {
    const data = Buffer.alloc(source.length);
    let length = 0;
    for (let at = 0; at < source.length;) {
      const end = whiteSpaceEnd(source, at);
      if (end === at) data[length++] = source[at] ?? 0;
      else if (!isRemoved(source, at, end)) data[length++] = space;
      at = Math.max(end, at + 1);
    }
    this.data = data.subarray(0, length);
    this.#source = source;
  }

  /** The position in the source of the byte at `index` in `data`. `index` must not decrease between calls. */
  sourceIndexOf(index: number): number {
    for (;;) {
      const at = this.#sourceIndex;
      const end = whiteSpaceEnd(this.#source, at);
      if (end === at || !isRemoved(this.#source, at, end)) {
        if (this.#index === index) return at;
        this.#index += 1;
      }
      this.#sourceIndex = Math.max(end, at + 1);
    }
  }
}

function whiteSpaceEnd(data: Buffer, start: number): number {
  let end = start;
  while (whiteSpace[data[end] ?? 0] === 1) end += 1;
  return end;
}

function isRemoved(data: Buffer, start: number, end: number): boolean {
  return punctuation[data[start - 1] ?? 0] === 1 || punctuation[data[end] ?? 0] === 1;
}
