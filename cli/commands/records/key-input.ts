/** Parses the value of `loglog keys set`. The value may be secret, so messages give positions and never quote it. */
import { isUtf8 } from 'node:buffer';
import { encodingAdvice, textOf } from '../../../common/text.js';
import type { Value } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { syntaxErrorOffset } from '../../../streams/state/json-syntax.js';
import { invalid } from '../../shared/command-options.js';
import { fileNamedBy } from '../../shared/file-arguments.js';

/** Throws CONFIG_INVALID if the argument was evidently meant as a file or as standard input. */
export async function checkArgument(
  argument: string,
  { text, bytes }: { readonly text?: true; readonly bytes?: true },
): Promise<void> {
  const isJson = !text && !bytes;
  // A value such as 1 or true is meant literally, even beside a file of that name.
  if (isJson && syntaxErrorOffset(Buffer.from(argument)) === undefined) return;
  const literally = `to store the text itself, omit the value and pipe it in: printf %s VALUE | loglog keys set KEY ${bytes ? '--bytes' : '--text'}`;
  if (argument === '-') throw invalid(`to read standard input, omit the value '-'; ${literally}`);
  if ((await fileNamedBy(argument)) === undefined) return;
  throw invalid(
    `the value names a file; to store its contents, replace the value with < FILE; ${literally}`,
  );
}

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
