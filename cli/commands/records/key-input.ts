/** Parses the value of `loglog keys set`. The value may be secret, so messages give positions and never quote it. */
import { isUtf8 } from 'node:buffer';
import { encodingAdvice, textOf } from '../../../common/text.js';
import type { Value } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { syntaxErrorOffset } from '../../../streams/state/json-syntax.js';

/** Throws INVALID_ARGUMENT. */
export function parseValue(input: Buffer, format: 'json' | 'text'): Value {
  const text = textOf(input);
  if (text.includes('\0') || (text.includes('\ufffd') && !isUtf8(input)))
    throw badValue(
      `the value is binary, or has another encoding; ${encodingAdvice}, or use --bytes`,
    );
  if (format === 'text') return text;
  checkSyntax(text);
  checkNumbers(text);
  return JSON.parse(text) as Value;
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

/** Rejects a number that would be read back with another value. */
function checkNumbers(json: string): void {
  let isInString = false;
  for (const { 0: token, index } of json.matchAll(/\\.|"|-?\d[\d.e+-]*/gi)) {
    if (token === '"') isInString = !isInString;
    else if (!isInString && significantDigits(token) !== significantDigits(String(Number(token))))
      throw badValue(
        `the number at ${positionIn(json, index)} does not fit a 64-bit float; to keep its digits, write it as a JSON string, or add --text`,
      );
  }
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
