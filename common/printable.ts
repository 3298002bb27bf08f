/** Control characters, line separators, bidirectional overrides and zero-width spaces. */
const unsafe = /[\p{Cc}\u2028-\u202e\u2066-\u2069\u200b\ufeff]/gu;

const shortEscapes: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' };

/** Escapes the characters with which untrusted text could control a terminal or forge a line. */
export function printable(text: string): string {
  return text.replace(
    unsafe,
    (character) =>
      shortEscapes[character] ?? `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}
