/**
 * Consecutive keys, each with a number, in one buffer outside the JavaScript heap.
 *
 *     | slot 0 | slot 1 | free space | suffix 1 | suffix 0 |
 *
 * A slot has the total length of the suffixes up to its own (u32), and the number (f64). A suffix is a key without the
 * prefix that all keys of the page share. Each of its UTF-16 code units takes one to three bytes (CESU-8), so that the
 * order of the bytes is that of JavaScript's `<`.
 */
const slotBytes = 12;
const numberOffset = 4;

/** A buffer grows by at least this much. */
const growthBytesMin = 512;

/** An image starts with the number of keys, the size of the prefix and the size of the suffixes (u32 each). */
const imageHeadBytes = 12;

/** The suffix that is being searched for or inserted. A longer one gets a buffer of its own. */
const usualScratch: Uint8Array = new Uint8Array(4096);
let scratch = usualScratch;

export class KeyPage {
  readonly prefix: string;
  count = 0;
  /** The number of frozen views that have yet to read this page. It must not change while there are any. */
  readers = 0;
  #bytes: Buffer;
  #view: DataView;

  private constructor(prefix: string, capacity: number) {
    this.prefix = prefix;
    this.#bytes = Buffer.allocUnsafeSlow(capacity);
    this.#view = viewOf(this.#bytes);
  }

  /** The entries must be in order. */
  static of(entries: readonly (readonly [key: string, number: number])[]): KeyPage {
    const [first = '', last = ''] = [entries[0]?.[0], entries.at(-1)?.[0]];
    const prefix = detached(first.slice(0, sharedLength(first, last)));
    let capacity = 0;
    for (const [key] of entries) capacity += slotBytes + key.length - prefix.length;
    const page = new KeyPage(prefix, capacity);
    for (const [key, number] of entries) page.insert(page.count, key, number);
    return page;
  }

  /** Copies a page out of the concatenated parts of `image`. Returns it with the position of the next one. */
  static read(image: Buffer, position: number): [page: KeyPage, next: number] {
    const count = image.readUInt32LE(position);
    const start = position + imageHeadBytes + image.readUInt32LE(position + 4);
    const end = start + count * slotBytes + image.readUInt32LE(position + 8);
    const prefix = detached(image.toString('utf16le', position + imageHeadBytes, start));
    const page = new KeyPage(prefix, end - start);
    image.copy(page.#bytes, 0, start, end);
    page.count = count;
    return [page, end];
  }

  get usedBytes(): number {
    return this.count * slotBytes + this.#endBefore(this.count);
  }

  /** An estimate of `usedBytes` without any prefix. */
  get expandedBytes(): number {
    return this.usedBytes + this.count * this.prefix.length;
  }

  /** The parts are valid until the page changes. */
  image(): Buffer[] {
    const suffixBytes = this.#endBefore(this.count);
    const head = Buffer.allocUnsafe(imageHeadBytes + 2 * this.prefix.length);
    head.writeUInt32LE(this.count, 0);
    head.writeUInt32LE(head.write(this.prefix, imageHeadBytes, 'utf16le'), 4);
    head.writeUInt32LE(suffixBytes, 8);
    const bytes = this.#bytes;
    return [
      head,
      bytes.subarray(0, this.count * slotBytes),
      bytes.subarray(bytes.length - suffixBytes),
    ];
  }

  clone(): KeyPage {
    const page = new KeyPage(this.prefix, this.#bytes.length);
    page.#bytes.set(this.#bytes);
    page.count = this.count;
    return page;
  }

  keyAt(at: number): string {
    const bytes = this.#bytes;
    const start = bytes.length - this.#endBefore(at + 1);
    const end = bytes.length - this.#endBefore(at);
    const suffix = bytes.toString(undefined, start, end);
    // As UTF-8, a surrogate is invalid.
    return this.prefix + (suffix.includes('\ufffd') ? decodeUnits(bytes, start, end) : suffix);
  }

  numberAt(at: number): number {
    return this.#view.getFloat64(at * slotBytes + numberOffset, true);
  }

  setNumber(at: number, number: number): void {
    this.#view.setFloat64(at * slotBytes + numberOffset, number, true);
  }

  entries(): [key: string, number: number][] {
    const entries: [string, number][] = [];
    for (let at = 0; at < this.count; at += 1) entries.push([this.keyAt(at), this.numberAt(at)]);
    return entries;
  }

  /** The position of the key, or the bitwise complement of the position that it would get. */
  find(key: string): number {
    const { prefix } = this;
    if (!key.startsWith(prefix)) return key < prefix ? ~0 : ~this.count;
    const length = encodeUnits(key, prefix.length);
    const [wanted, bytes, view] = [scratch, this.#bytes, this.#view];
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const end = view.getUint32(middle * slotBytes, true);
      const ownLength = middle === 0 ? end : end - view.getUint32((middle - 1) * slotBytes, true);
      const start = bytes.length - end;
      const shared = Math.min(ownLength, length);
      let order = 0;
      for (let i = 0; i < shared && order === 0; i += 1)
        order = (bytes[start + i] as number) - (wanted[i] as number);
      if (order === 0) order = ownLength - length;
      if (order === 0) return middle;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return ~low;
  }

  /** The key must start with the prefix. */
  insert(at: number, key: string, number: number): void {
    const length = encodeUnits(key, this.prefix.length);
    const neededBytes = this.usedBytes + slotBytes + length;
    if (neededBytes > this.#bytes.length)
      this.#resize(neededBytes + Math.max(growthBytesMin, this.usedBytes >>> 2));
    const [suffix, bytes] = [scratch, this.#bytes];
    const end = this.#endBefore(at) + length;
    if (at < this.count) {
      this.#shift(at, length);
      bytes.copyWithin((at + 1) * slotBytes, at * slotBytes, this.count * slotBytes);
    }
    for (let i = 0, start = bytes.length - end; i < length; i += 1)
      bytes[start + i] = suffix[i] as number;
    this.#view.setUint32(at * slotBytes, end, true);
    this.setNumber(at, number);
    this.count += 1;
  }

  remove(at: number): void {
    this.#shift(at + 1, this.#endBefore(at) - this.#endBefore(at + 1));
    this.#bytes.copyWithin(at * slotBytes, (at + 1) * slotBytes, this.count * slotBytes);
    this.count -= 1;
    if (this.#bytes.length > 4 * (this.usedBytes + growthBytesMin)) this.#resize(this.usedBytes);
  }

  /** The total length of the suffixes before this position. */
  #endBefore(at: number): number {
    return at === 0 ? 0 : this.#view.getUint32((at - 1) * slotBytes, true);
  }

  /** Moves the suffixes from this position on toward the slots, or away from them if the distance is negative. */
  #shift(from: number, distance: number): void {
    const [bytes, view] = [this.#bytes, this.#view];
    const start = bytes.length - this.#endBefore(this.count);
    bytes.copyWithin(start - distance, start, bytes.length - this.#endBefore(from));
    for (let at = from * slotBytes, end = this.count * slotBytes; at < end; at += slotBytes)
      view.setUint32(at, view.getUint32(at, true) + distance, true);
  }

  #resize(capacity: number): void {
    const [before, suffixBytes] = [this.#bytes, this.#endBefore(this.count)];
    this.#bytes = Buffer.allocUnsafeSlow(capacity);
    this.#view = viewOf(this.#bytes);
    before.copy(this.#bytes, 0, 0, this.count * slotBytes);
    before.copy(this.#bytes, capacity - suffixBytes, before.length - suffixBytes);
  }
}

function viewOf(bytes: Buffer): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Encodes the key from a position on into `scratch`, and returns the length. */
function encodeUnits(key: string, from: number): number {
  const bytesMax = 3 * (key.length - from);
  const bytes = (scratch =
    bytesMax > usualScratch.length ? new Uint8Array(bytesMax) : usualScratch);
  let length = 0;
  for (let at = from; at < key.length; at += 1) {
    const unit = key.charCodeAt(at);
    if (unit < 0x80) {
      bytes[length++] = unit;
      continue;
    }
    if (unit < 0x800) bytes[length++] = 0xc0 | (unit >>> 6);
    else {
      bytes[length++] = 0xe0 | (unit >>> 12);
      bytes[length++] = 0x80 | ((unit >>> 6) & 0x3f);
    }
    bytes[length++] = 0x80 | (unit & 0x3f);
  }
  return length;
}

function decodeUnits(bytes: Buffer, start: number, end: number): string {
  let text = '';
  for (let at = start; at < end;) {
    const lead = bytes.readUInt8(at++);
    let unit = lead < 0x80 ? lead : lead & 0x1f;
    if (lead >= 0xc0) unit = (unit << 6) | (bytes.readUInt8(at++) & 0x3f);
    if (lead >= 0xe0) unit = (unit << 6) | (bytes.readUInt8(at++) & 0x3f);
    text += String.fromCharCode(unit);
  }
  return text;
}

function sharedLength(one: string, other: string): number {
  let length = 0;
  while (length < one.length && one.charCodeAt(length) === other.charCodeAt(length)) length += 1;
  return length;
}

/** A flat copy. A slice would keep its source in memory, and V8 compares it more slowly. */
export function detached(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}
