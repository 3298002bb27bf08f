/** User data as text, JSON or hex. */
import type { DataKind } from '../../common/data-kind.js';
import { readablePath } from '../../common/readable-path.js';

export type Format = 'text' | 'json' | 'hex';

/** What the user has selected. */
export type Choice = Format | 'auto';

export function formatFor(choice: Choice, kind: DataKind): Format {
  if (choice !== 'auto') return choice;
  return kind === 'binary' ? 'hex' : kind;
}

/** Deeper levels stay on one line: 64 KiB of brackets would become megabytes, and freeze the page. */
const indentLevelsMax = 16;
const hexLineBytes = 16;

const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

export function fromBase64(text: string): Uint8Array {
  const binary = atob(text);
  return new Uint8Array(binary.length).map((_, index) => binary.charCodeAt(index));
}

/** Escapes the characters that would hide or reorder text. */
export function visible(text: string): string {
  return text.replace(
    /(?![\n\t]|\r\n)[\p{Cc}\p{Bidi_Control}\ufeff]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** A name stays on one line. */
export function visibleName(name: string): string {
  return visible(name).replace(/[\r\n\t]/g, (character) => JSON.stringify(character).slice(1, -1));
}

/** Also decodes single spaces within a segment, and the other ASCII characters that a path cannot store. */
export function streamName(path: string): string {
  const stored = /(?<=[^/])(?<!%20)%20(?!%20|\/|$)|%(22|23|3C|3E|3F|60|7B|7D)/gi;
  return visibleName(readablePath(path).replace(stored, decodeURIComponent));
}

export function asText(data: Uint8Array): string {
  return visible(decoder.decode(data));
}

export function asHex(data: Uint8Array): string {
  return Array.from(data, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
}

export function hexDump(data: Uint8Array, start: number): string {
  const lines: string[] = [];
  for (let at = 0; at < data.length; at += hexLineBytes) {
    const line = data.subarray(at, at + hexLineBytes);
    const position = (start + at).toString(16).padStart(6, '0');
    const ascii = String.fromCharCode(...line).replace(/[^ -~]/g, '.');
    lines.push(`${position}  ${asHex(line).padEnd(3 * hexLineBytes)} ${ascii}`);
  }
  return lines.join('\n');
}

/** Indents one JSON value, or else each line that is one. Undefined if there is none. */
export function asJson(data: Uint8Array): string | undefined {
  const text = decoder.decode(data);
  const parts = isJson(text) ? [text] : text.split('\n');
  if (!parts.some(isJson)) return undefined;
  return visible(parts.map((part) => (isJson(part) ? indented(part) : part)).join('\n'));
}

function isJson(text: string): boolean {
  // Exceptions are too slow for every line of plain text.
  if (!/^\s*([[{"\d-]|true|false|null)/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Changes only white space. Parsing would round large numbers and drop duplicate keys. */
function indented(json: string): string {
  let level = 0;
  const newline = (change: number): string => {
    const isDeep = Math.max(level, level + change) > indentLevelsMax;
    level += change;
    return isDeep ? '' : `\n${'  '.repeat(level)}`;
  };
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[[\]{},:]|\s+/g, (token) => {
    if (token === '{' || token === '[') return token + newline(1);
    if (token === '}' || token === ']') return newline(-1) + token;
    if (token === ',') return token + newline(0);
    return token === ':' ? ': ' : token.trim();
  });
}
