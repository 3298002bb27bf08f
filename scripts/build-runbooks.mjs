// Renders docs/operations for the console, so that a runbook opens without access to the internet.
import { Marked } from 'marked';
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

const escape = (text) => text.replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);

/** As GitHub derives it. */
const anchorOf = (heading) =>
  heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');

const markdown = new Marked({
  renderer: {
    heading({ depth, text, tokens }) {
      return `<h${depth} id="${anchorOf(text)}">${this.parser.parseInline(tokens)}</h${depth}>\n`;
    },
    // Only the runbooks are served. Any other link becomes text that names its target.
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens);
      if (/^([\w-]+\.md)?(#[\w-]+)?$/.test(href))
        return `<a href="${href.replace('.md', '.html')}">${text}</a>`;
      const target = href.replace(/^\.\.\/\.\.\//, '').replace(/^\.\.\//, 'docs/');
      return text === href ? text : `${text} <span class="muted">(${escape(target)})</span>`;
    },
    image: ({ text }) => escape(text),
    html: ({ text }) => (text.startsWith('<!--') ? '' : escape(text)),
  },
});

function pageOf(name, source) {
  const [, title = name] = /^# (.+)$/m.exec(source) ?? [];
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escape(title)} · LogLog</title>
<link rel="icon" href="../icon.svg">
<link rel="stylesheet" href="../app.css">
<article class="runbook">
<p class="muted"><a href="../">Console</a> / docs/operations/${name}</p>
${markdown.parse(source, { async: false })}</article>
</html>
`;
}

/** Each page as its path below the console, and its HTML. */
export function buildRunbooks(root) {
  const directory = join(root, 'docs', 'operations');
  return readdirSync(directory)
    .filter((name) => name.endsWith('.md'))
    .map((name) => ({
      path: `runbooks/${basename(name, '.md')}.html`,
      text: pageOf(name, readFileSync(join(directory, name), 'utf8')),
    }));
}
