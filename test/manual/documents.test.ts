import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Command } from 'commander';
import t from 'tap';
import { addDataOption } from '../../cli/shared/data-option.js';
import { addIdentityOptions } from '../../cli/shared/identity-options.js';
import { exitCodes } from '../../cli/shared/output.js';
import { errorCodes } from '../../proto/errors.js';
import * as limits from '../../proto/limits.js';
import { codeOf, sourceFiles } from '../project/imports.js';
import { linksIn, proseOf } from '../project/markdown.js';
import { filesBelow, readText, repositoryRoot } from '../project/repository.js';

const documents = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  ...filesBelow('docs', '.md'),
  ...filesBelow('examples', '.md'),
  ...filesBelow('bench', '.md'),
];

/** The name by which a heading can be linked to, as GitHub makes it. */
function anchorOf(heading: string): string {
  return heading
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');
}

function anchorsIn(markdown: string): Set<string> {
  const headings = proseOf(markdown).matchAll(/^#+ (.+)$/gm);
  return new Set([...headings].map(([, heading = '']) => anchorOf(heading)));
}

/** Links of a document to files or headings of this repository that are not there. */
function brokenLinks(path: string): string[] {
  return linksIn(path)
    .filter(({ target, anchor }) => {
      if (!existsSync(join(repositoryRoot, target))) return true;
      return anchor !== undefined && !anchorsIn(readText(target)).has(anchor);
    })
    .map(({ link }) => link);
}

t.test('every document is there and its links lead somewhere', async (t) => {
  t.ok(existsSync(join(repositoryRoot, 'LICENSE')), 'LICENSE');
  for (const path of documents) {
    t.ok(existsSync(join(repositoryRoot, path)), path);
    t.same(brokenLinks(path), [], `links in ${path}`);
  }
});

// [`orderer.ts`](../../server/replica/write/orderer.ts): `submit`, `flush`
const namedFunctions = /\]\((?<file>[^)\s]+\.ts)\):(?<names>(,?\s+`#?\w+`)+)/g;

t.test('a function that a document names after its file is in that file', async (t) => {
  const found = documents.flatMap((document) =>
    [...proseOf(readText(document)).matchAll(namedFunctions)].flatMap(({ groups }) => {
      const path = join(dirname(document), groups?.['file'] ?? '');
      const names = groups?.['names']?.match(/#?\w+/g) ?? [];
      return names.map((name) => ({ path, name }));
    }),
  );
  t.ok(found.length > 0, 'there are such functions');
  for (const { path, name } of found) {
    t.match(readText(path), new RegExp(`${name}\\(`), `${name} in ${path}`);
  }
});

t.test('every document that a source file names is there', async (t) => {
  const sources = [...sourceFiles(), ...filesBelow('test', '.ts'), ...filesBelow('bench', '.ts')];
  const missing = sources.flatMap((path) =>
    [...readText(path).matchAll(/\bdocs\/[\w/-]+\.md\b/g)]
      .filter(([document]) => !existsSync(join(repositoryRoot, document)))
      .map(([document]) => `${path} names ${document}`),
  );
  t.same(missing, []);
});

t.test('the index of the manual lists every page', async (t) => {
  const listed = linksIn('docs/README.md').map(({ target }) => target);
  const pages = filesBelow('docs', '.md').filter((path) => !/README|transcripts/.test(path));
  t.same(
    pages.filter((path) => !listed.includes(path)),
    [],
  );
});

t.test('the license is the one that the package names', async (t) => {
  const { license } = JSON.parse(readText('package.json')) as { license: string };
  t.equal(license, 'Apache-2.0');
  t.match(readText('LICENSE'), /Apache License\s+Version 2\.0, January 2004/);
});

t.test('the exported limits are documented with their values', async (t) => {
  const page = readText('docs/reference/limits.md');
  for (const [name, limit] of Object.entries(limits)) {
    const documented = new RegExp(`^\\| \`${name}\` +\\| ([0-9,]+)`, 'm').exec(page)?.[1];
    t.equal(documented?.replaceAll(',', ''), String(limit), name);
  }
});

t.test('every call and every message between nodes is documented', async (t) => {
  const protocol = readText('docs/internals/format.md');
  const calls = readText('proto/loglog/v1/loglog.proto').matchAll(/^  rpc (?<name>\w+)/gm);
  const messages = readText('proto/loglog/peer/v1/peer.proto').matchAll(
    /^    (?<name>[A-Z]\w+) \w+ = \d+;/gm,
  );
  for (const { groups: { name = '' } = {} } of [...calls, ...messages]) {
    t.ok(protocol.includes(`\`${name}\``), name);
  }
});

t.test('every error code is documented with its gRPC status and exit status', async (t) => {
  const errors = readText('docs/reference/errors.md');
  for (const [code, { retry, status, exit }] of Object.entries(errorCodes)) {
    const row = new RegExp(`^\\| \`${code}\` .*`, 'm').exec(errors)?.[0] ?? '';
    const cells = row.split('|').map((cell) => cell.trim());
    t.same(cells.slice(3, 6), [retry, status, String(exitCodes[exit])], code);
  }
});

/** Source code with concatenated strings joined, and `…` in place of template substitutions. */
function messageSource(path: string): string {
  return codeOf(readText(path))
    .replace(/' \+\s+'/g, '')
    .replace(/(\$\{[^{}]*\})+/g, '…');
}

function documentedMessages(): string[] {
  const [, section = ''] = readText('docs/reference/errors.md').split('\n## Log messages\n');
  const rows = section.matchAll(/^\| `([^`]+)`/gm);
  return [...rows].map(([, message = '']) => message);
}

t.test('every documented log message exists in the source', async (t) => {
  const sources = sourceFiles().map(messageSource).join();
  t.ok(documentedMessages().length > 0, 'there are such messages');
  t.same(
    documentedMessages().filter((message) => !sources.includes(message)),
    [],
  );
});

/** Loads the commands that cli/program.ts registers. */
function loadCommands(): Promise<Command[]> {
  const loaders = readText('cli/program.ts').matchAll(
    /=>\s+\(await import\('\.\/(.+?)'\)\)\.(\w+)\(/g,
  );
  return Promise.all(
    [...loaders].map(async ([, file = '', name = '']) => {
      const factories = (await import(`../../cli/${file}`)) as Record<string, () => Command>;
      const command = factories[name]?.();
      if (command === undefined) throw new Error(`cli/${file} does not export ${name}`);
      addDataOption(command);
      addIdentityOptions(command);
      return command;
    }),
  );
}

function flagsOf({ options, commands }: Command): string[] {
  const visible = options.filter(({ hidden }) => !hidden);
  return [...visible.flatMap(({ long }) => long ?? []), ...commands.flatMap(flagsOf)];
}

t.test('every CLI command is documented with its subcommands and flags', async (t) => {
  const sections = readText('docs/reference/command-line.md').split(/^## /m);
  const section = (title: string): string =>
    sections.find((text) => text.split('\n', 1)[0]?.includes(title)) ?? '';
  const commands = await loadCommands();
  t.equal(commands.length, readText('cli/program.ts').match(/\[\s*'[\w-]+',\s+async/g)?.length);
  for (const command of commands) {
    const name = command.name();
    const text =
      name === 'serve' ? readText('docs/reference/configuration.md') : section(`\`${name}\``);
    t.not(text, '', `${name} has a section`);
    for (const part of command.commands) t.match(text, `\`${name} ${part.name()}`);
    const documented = new Set(`${text}${section('Common flags')}`.match(/--[a-z-]+/g));
    t.same(
      flagsOf(command).filter((flag) => !documented.has(flag)),
      [],
      `flags of ${name}`,
    );
  }
});
