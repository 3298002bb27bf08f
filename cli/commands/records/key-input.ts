/** Parses the value of `loglog keys set`. The value may be secret, so messages give positions and never quote it. */
import { isUtf8 } from 'node:buffer';
import type { Value } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { syntaxErrorOffset } from '../../../streams/state/json-syntax.js';

export interface ParsedValue {
  readonly value: Value;
  /** Set if the value is probably not what the user meant. */
  readonly warning?: string | undefined;
}

const encodingAdvice = 'convert it to UTF-8, or use --bytes';

/** Throws INVALID_ARGUMENT. A UTF-8 byte order mark is dropped. */
export function parseValue(input: Buffer, format: 'json' | 'text'): ParsedValue {
  const wide = wideEncodingOf(input);
  if (!isUtf8(input) || (wide !== undefined && format === 'json'))
    throw badValue(`the value is not UTF-8${wide ? ` but ${wide}` : ''}; ${encodingAdvice}`);
  const text = new TextDecoder().decode(input);
  if (format === 'text')
    return {
      value: text,
      warning: wide && `the value looks like ${wide}, but was read as UTF-8; ${encodingAdvice}`,
    };
  checkSyntax(text);
  return { value: JSON.parse(text) as Value, warning: roundingWarning(text) };
}

/** Recognizes a byte order mark, or the zero bytes of a leading ASCII character. */
function wideEncodingOf(input: Buffer): 'UTF-16' | 'UTF-32' | undefined {
  const start = input.toString('hex', 0, 4);
  if (/^(fffe0000|0000feff|..000000|000000..)/.test(start)) return 'UTF-32';
  return /^(fffe|feff|..00|00..)/.test(start) ? 'UTF-16' : undefined;
}

function checkSyntax(text: string): void {
  const bytes = Buffer.from(text);
  const offset = syntaxErrorOffset(bytes);
  if (offset === undefined) return;
  const { length: index } = bytes.toString('utf8', 0, offset);
  const before = text.slice(0, index).trimEnd();
  const cause =
    before.endsWith(',') && /[\]}]/.test(text.charAt(index))
      ? `trailing comma at ${positionIn(text, before.length - 1)}`
      : `unexpected ${index === text.length ? 'end' : 'character'} at ${positionIn(text, index)}`;
  throw badValue(`the value is not JSON: ${cause}; to store a string, add --text`);
}

/** Reports the first number that would be read back with another value. */
function roundingWarning(json: string): string | undefined {
  let isInString = false;
  for (const { 0: token, index } of json.matchAll(/\\.|"|-?\d[\d.e+-]*/gi)) {
    if (token === '"') isInString = !isInString;
    else if (!isInString && significantDigits(token) !== significantDigits(String(Number(token))))
      return `the number at ${positionIn(json, index)} does not fit a 64-bit float, and was not stored exactly; to keep its digits, write it as a JSON string, or add --text`;
  }
  return undefined;
}

function significantDigits(number: string): string {
  return /[^0](.*[^0])?/.exec(number.replace(/e.*|[-.]/gi, ''))?.[0] ?? '';
}

function positionIn(text: string, index: number): string {
  const lines = text.slice(0, index).split(/\r\n?|\n/);
  return `line ${lines.length}, column ${(lines.at(-1)?.length ?? 0) + 1}`;
}

export function badValue(message: string): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', message);
}
