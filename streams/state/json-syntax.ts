/**
 * Validates JSON (RFC 8259) in one pass without building values. `JSON.parse` needs seconds and hundreds of megabytes
 * for a body with millions of arrays, objects or keys. Both must accept exactly the same texts, because logs hold
 * commands that `JSON.parse` has validated, and replaying them must give the same state.
 */
import { isUtf8 } from 'node:buffer';
import { Rejected } from './rejected.js';

const code = (character: string): number => character.charCodeAt(0);
const quote = code('"');
const backslash = code('\\');
const comma = code(',');
const colon = code(':');
const openArray = code('[');
const closeArray = code(']');
const openObject = code('{');
const closeObject = code('}');
const minus = code('-');
const zero = code('0');
const point = code('.');
const unicodeEscape = code('u');
const firstPrintable = code(' ');

const spaces = byteSet(' \t\r\n');
const digits = byteSet('0123456789');
const hexDigits = byteSet('0123456789abcdefABCDEF');
const escapes = byteSet('"\\/bfnrt');
const exponents = byteSet('eE');
const signs = byteSet('+-');
/** The bytes that stand for themselves in a string. */
const plain = new Uint8Array(256).fill(1, firstPrintable);
plain[quote] = plain[backslash] = 0;
const keywords = new Map(['true', 'false', 'null'].map((word) => [code(word), word]));

/** Throws INVALID_ARGUMENT unless `text` is one JSON value with at most `depthMax` levels of arrays and objects. */
export function checkJson(text: Buffer, depthMax: number): void {
  if (!isUtf8(text))
    throw new Rejected('INVALID_ARGUMENT', 'the body is not valid JSON: it is not UTF-8');
  new Scanner(text).document(depthMax);
}

/** The byte offset of the first syntax error in UTF-8 text, or undefined if the text is valid JSON. */
export function syntaxErrorOffset(text: Buffer): number | undefined {
  const scanner = new Scanner(text);
  try {
    scanner.document(Infinity);
    return undefined;
  } catch {
    return scanner.offset;
  }
}

class Scanner {
  readonly #text: Buffer;
  #at = 0;

  constructor(text: Buffer) {
    this.#text = text;
  }

  get offset(): number {
    return this.#at;
  }

  document(depthMax: number): void {
    /** The closing bracket of each open array or object. */
    const open: number[] = [];
    do {
      if (open.at(-1) === closeObject) this.#key();
      this.#skip(spaces);
      const first = this.#peek();
      if (first === openArray || first === openObject) {
        if (open.length >= depthMax) {
          const message = `the JSON body exceeds the nesting depth limit of ${depthMax}; flatten it`;
          throw new Rejected('INVALID_ARGUMENT', message);
        }
        open.push(first === openArray ? closeArray : closeObject);
        this.#at += 1;
        this.#skip(spaces);
        if (this.#peek() !== open.at(-1)) continue;
      } else {
        this.#scalar(first);
        this.#skip(spaces);
      }
      while (this.#peek() === open.at(-1)) {
        open.pop();
        this.#at += 1;
        this.#skip(spaces);
      }
      if (open.length > 0) this.#expect(comma);
    } while (open.length > 0);
    if (this.#at < this.#text.length) this.#fail();
  }

  #key(): void {
    this.#skip(spaces);
    this.#string();
    this.#skip(spaces);
    this.#expect(colon);
  }

  #scalar(first: number): void {
    if (first === quote) return this.#string();
    if (first === minus || digits[first] === 1) return this.#number();
    const word = keywords.get(first) ?? this.#fail();
    for (let i = 0; i < word.length; i += 1) this.#expect(word.charCodeAt(i));
  }

  #string(): void {
    this.#expect(quote);
    const text = this.#text;
    for (;;) {
      let at = this.#at;
      while (plain[text[at] ?? 0] === 1) at += 1;
      this.#at = at;
      const byte = text[at] ?? 0;
      if (byte < firstPrintable) this.#fail();
      this.#at += 1;
      if (byte === quote) return;
      if (this.#takeOneOf(escapes)) continue;
      this.#expect(unicodeEscape);
      for (let i = 0; i < 4; i += 1) if (!this.#takeOneOf(hexDigits)) this.#fail();
    }
  }

  #number(): void {
    this.#take(minus);
    if (!this.#take(zero)) this.#digits();
    if (this.#take(point)) this.#digits();
    if (!this.#takeOneOf(exponents)) return;
    this.#takeOneOf(signs);
    this.#digits();
  }

  #digits(): void {
    if (!this.#takeOneOf(digits)) this.#fail();
    this.#skip(digits);
  }

  /** Returns 0 at the end of the text, a byte that is valid nowhere in JSON. */
  #peek(): number {
    return this.#text[this.#at] ?? 0;
  }

  #take(byte: number): boolean {
    if (this.#text[this.#at] !== byte) return false;
    this.#at += 1;
    return true;
  }

  #takeOneOf(set: Uint8Array): boolean {
    if (set[this.#peek()] !== 1) return false;
    this.#at += 1;
    return true;
  }

  #skip(set: Uint8Array): void {
    while (set[this.#text[this.#at] ?? 0] === 1) this.#at += 1;
  }

  #expect(byte: number): void {
    if (this.#text[this.#at] !== byte) this.#fail();
    this.#at += 1;
  }

  #fail(): never {
    const point = this.#text.toString('utf8', this.#at, this.#at + 4).codePointAt(0);
    const found = point === undefined ? 'end of input' : characterName(point);
    throw new Rejected(
      'INVALID_ARGUMENT',
      `the body is not valid JSON: unexpected ${found} at byte ${this.#at}`,
    );
  }
}

function characterName(point: number): string {
  const character = String.fromCodePoint(point);
  if (/[!-~]/.test(character)) return `'${character}'`;
  return `U+${point.toString(16).toUpperCase().padStart(4, '0')}`;
}

function byteSet(characters: string): Uint8Array {
  const set = new Uint8Array(256);
  for (const character of characters) set[code(character)] = 1;
  return set;
}
