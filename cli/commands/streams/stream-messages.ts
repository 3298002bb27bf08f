/** JSON Lines input for `loglog streams append`. */
import { isUtf8 } from 'node:buffer';
import { LogLogError } from '../../../index.js';
import { entryBytesMax } from '../../../proto/limits.js';

const carriageReturn = '\r';

const ascii = {
  newline: 0x0a,
  space: 0x20,
  quote: 0x22,
  comma: 0x2c,
  openArray: 0x5b,
  backslash: 0x5c,
  closeArray: 0x5d,
  openObject: 0x7b,
  closeObject: 0x7d,
} as const;

const notText = 'is not valid JSON: it is not UTF-8 text; convert the input to UTF-8';

/** Yields each line as a batch of one, so that a line with an array stays one message. */
export async function* messagesOf(
  lines: AsyncIterable<Buffer> | Iterable<Buffer>,
): AsyncGenerator<Buffer, void> {
  let number = 1;
  let isAppended = false;
  const failure = (code: 'INVALID_ARGUMENT' | 'ENTRY_TOO_LARGE', problem: string): LogLogError => {
    const outcome = isAppended ? 'only the lines before it were appended' : 'nothing was appended';
    const details = code === 'ENTRY_TOO_LARGE' ? { limit: entryBytesMax } : {};
    return new LogLogError(code, `line ${number} ${problem}; ${outcome}`, details);
  };
  try {
    for await (const line of lines) {
      if (!isUtf8(line)) throw failure('INVALID_ARGUMENT', notText);
      const whole = line.toString();
      // Within valid JSON, a CR is white space. Otherwise it ends a line.
      const isValid = isJson(whole.trim());
      for (const part of isValid ? [whole] : whole.split(carriageReturn)) {
        const text = part.trim();
        if (text !== '') {
          if (!isValid && !isJson(text))
            throw failure('INVALID_ARGUMENT', `is not valid JSON: ${causeIn(text)}`);
          yield Buffer.from(`[${text}]`);
          isAppended = true;
        }
        number += 1;
      }
    }
  } catch (error) {
    // The line splitter recommends flags of `loglog append`.
    if (!(error instanceof LogLogError)) throw error;
    if (error.code === 'BAD_FRAMING') throw failure('INVALID_ARGUMENT', notText);
    if (error.code !== 'ENTRY_TOO_LARGE') throw error;
    throw failure(
      error.code,
      `exceeds the limit of ${entryBytesMax} bytes; put each message on its own line, ending in LF or CRLF`,
    );
  }
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** The likely cause and its remedy. It does not quote the line, which may hold secrets. */
function causeIn(text: string): string {
  const structure = text.replace(/\\./g, '').replace(/"[^"]*"/g, '');
  const isOpen = structure.split(/[[{]/).length > structure.split(/[\]}]/).length;
  if (isOpen && text.startsWith('['))
    return `its array does not end on that line; for one message per element, pipe the input through jq -c '.[]'`;
  if (isOpen && text.startsWith('{'))
    return 'its object does not end on that line; if the input is indented, pipe it through jq -c .';
  if (text.endsWith(',') && isJson(text.slice(0, -1))) return 'remove the comma at its end';
  return 'each line must be one JSON value, with strings in double quotes, and no comments, code fences or trailing commas';
}

/** Splits a JSON array without parsing it, which would round large numbers. Drops the white space outside strings. */
export function messageLines(array: Buffer): Buffer {
  const lines = Buffer.allocUnsafe(array.length);
  let length = 0;
  let depth = 0;
  let isString = false;
  let isEscaped = false;
  for (let at = 1; at < array.length - 1; at++) {
    let byte = array[at] ?? 0;
    if (isEscaped) isEscaped = false;
    else if (byte === ascii.quote) isString = !isString;
    else if (isString) isEscaped = byte === ascii.backslash;
    else if (byte <= ascii.space) continue;
    else if (byte === ascii.openArray || byte === ascii.openObject) depth += 1;
    else if (byte === ascii.closeArray || byte === ascii.closeObject) depth -= 1;
    else if (byte === ascii.comma && depth === 0) byte = ascii.newline;
    lines[length++] = byte;
  }
  lines[length++] = ascii.newline;
  return lines.subarray(0, length);
}
