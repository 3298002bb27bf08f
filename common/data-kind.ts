/** Tells JSON, text and binary data apart. The console's page imports this, so it uses no Node.js API. */

export type DataKind = 'json' | 'text' | 'binary';

/** Only the start of longer data is examined, so it is JSON only if its lines are. */
const sampleBytesMax = 64 * 1024;

/** Text has no NUL, and at most this share of other control characters. */
const controlFractionMax = 0.1;

/** The most that a cut leaves of a UTF-8 sequence. */
const partialBytesMax = 3;

/** `isCut` means that the data is an excerpt, which may begin and end inside a character or line. */
export function kindOf(data: Uint8Array, isCut = false): DataKind {
  if (data.length > sampleBytesMax) return kindOf(data.subarray(0, sampleBytesMax), true);
  const text = textOf(data, isCut);
  if (text === undefined) return 'binary';
  if (isJsonContainer(text)) return 'json';
  const lines = text.split('\n');
  const whole = (isCut ? lines.slice(1, -1) : lines).filter((line) => line.trim() !== '');
  return whole.length > 0 && whole.every(isJsonContainer) ? 'json' : 'text';
}

function textOf(data: Uint8Array, isCut: boolean): string | undefined {
  let start = 0;
  if (isCut) while (start < partialBytesMax && ((data[start] ?? 0) & 0xc0) === 0x80) start += 1;
  let controls = 0;
  for (const byte of data) {
    if (byte === 0) return undefined;
    // Tabs, line breaks and the escape character of colored output occur in text.
    if (byte < 0x09 || (byte > 0x0d && byte < 0x20 && byte !== 0x1b)) controls += 1;
  }
  if (controls > controlFractionMax * data.length) return undefined;
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(data.subarray(start), {
      stream: isCut,
    });
  } catch {
    return undefined;
  }
}

/** A number or quoted string is valid JSON too, but reads as well as text. */
function isJsonContainer(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
