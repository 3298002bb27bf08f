/** Prose and relative links of the Markdown files in the repository. */
import { dirname, join } from 'node:path';
import { readText } from './repository.js';

export interface Link {
  /** As written. */
  readonly link: string;
  /** Relative to the root of the repository. */
  readonly target: string;
  readonly anchor: string | undefined;
}

/** Removes fenced code blocks. */
export function proseOf(markdown: string): string {
  return markdown.replace(/^```[^]*?^```$/gm, '');
}

export function linksIn(path: string): Link[] {
  return [...proseOf(readText(path)).matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, link = '']) => link)
    .filter((link) => !/^[a-z]+:/.test(link))
    .map((link) => {
      const [file = '', anchor] = link.split('#');
      return { link, target: file === '' ? path : join(dirname(path), file), anchor };
    });
}
