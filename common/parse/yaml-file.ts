/** YAML and JSON files written by hand: decoding, and diagnoses that the YAML parser does not give. */
import type { Document } from 'yaml';
import { LineCounter, parseDocument, visit, YAMLParseError } from 'yaml';
import { encodingAdvice, textOf } from '../text.js';

/** Mistakes that are invisible, or that the YAML parser reports as something else. */
const pitfalls: readonly (readonly [line: RegExp, advice: string])[] = [
  [/\0/, 'contains NUL bytes; save the file as UTF-8'],
  [/^```/, 'is a Markdown code fence; remove it'],
  [/^[^#]*[\u00a0\u2007\u202f]/, 'contains a no-break space; replace it with an ordinary space'],
  [/^[^#]*[\u200b\ufeff]/, 'contains a zero-width character; remove it'],
  [/^([^#]*[\s,{])?\/[/*]/, 'has a // or /* comment; only # comments are supported'],
  [/^[^#'"]*[\s[]\[[\da-f:.]+\]:\d/i, "has an IPv6 address that needs quotes, as in '[::1]:7600'"],
  [/^[^#]*[\u2018\u2019\u201c\u201d]/, 'has typographic quotes; replace them with " or \''],
];

export interface YamlFile {
  readonly document: Document.Parsed;
  readonly lineAt: (offset: number) => number;
  /** A likely cause, to append to the message if the file is invalid. Empty if none was found. */
  readonly hint: string;
}

/** Syntax errors are left in `document.errors`, without source excerpts, which could contain secrets. */
export function parseYamlFile(bytes: Buffer, options: { readonly uniqueKeys: boolean }): YamlFile {
  const text = textOf(bytes).replace(/\r\n?/g, '\n');
  const lineCounter = new LineCounter();
  const document = parseDocument(text, { ...options, lineCounter, prettyErrors: false });
  // A comment may have any encoding, but a path or a name would silently become another one.
  visit(document, {
    Scalar(_key, { source, range }) {
      if (source?.includes('\ufffd') !== true) return;
      const [start = 0, end = 0] = range ?? [];
      const message = `the file has another encoding, such as Latin-1 or Windows-1252; ${encodingAdvice}`;
      document.errors.push(new YAMLParseError([start, end], 'UNEXPECTED_TOKEN', message));
    },
  });
  return { document, lineAt: (offset) => lineCounter.linePos(offset).line, hint: hintFor(text) };
}

function hintFor(text: string): string {
  for (const [index, line] of text.split('\n').entries()) {
    const advice = pitfalls.find(([pattern]) => pattern.test(line))?.[1];
    if (advice !== undefined) return ` (line ${index + 1} ${advice})`;
  }
  return '';
}
