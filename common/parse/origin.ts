/** Web origins, for CORS. */
import { shown } from '../option-types.js';

/** The origin as browsers serialize it, or undefined. `*` stands for all origins and is returned unchanged. */
export function parseOrigin(text: string): string | undefined {
  if (text === '*') return text;
  if (!/^[a-z][\w+.-]*:\/\/[^/?#@*]+\/?$/i.test(text) || !URL.canParse(text)) return undefined;
  const { protocol, host } = new URL(text);
  return `${protocol}//${host}`;
}

export function invalidOrigin(text: string): string {
  return `invalid origin ${shown(text)}: use a scheme and host without a path or wildcard, such as https://app.example.com`;
}
