/** Programs that were written for an earlier release, run on the current code. */
import { EventEmitter } from 'node:events';
import { readdir, readFile, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import type * as stores from '../../records/keys/stores/index.js';
import { installInto } from '../support/installed-package.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Snippet } from '../project/snippets.js';
import { runSnippet, snippetsIn } from '../project/snippets.js';
import type { Release } from './releases.js';
import { current, loglog, exportUrl } from './releases.js';

/** The exports of every entry point, with their static and instance members. */
async function exportsOf({ root }: Release): Promise<string[]> {
  const manifest = JSON.parse(await readFile(join(root, 'package.json'), 'utf8')) as {
    readonly exports: Record<string, string | { readonly default: string }>;
  };
  const names = Object.keys(manifest.exports);
  for (const [entry, target] of Object.entries(manifest.exports)) {
    if (typeof target === 'string') continue;
    const exported: object = await import(pathToFileURL(join(root, target.default)).href);
    for (const [name, value] of Object.entries(exported)) {
      const members = [value, value.prototype ?? {}].flatMap(Object.getOwnPropertyNames);
      names.push(`${entry} ${name}`, ...members.map((member) => `${entry} ${name}.${member}`));
    }
  }
  return names;
}

/** The properties and methods of an object, with the inherited ones. */
function membersOf(object: object | null): string[] {
  if (object === null || object === Object.prototype || object === EventEmitter.prototype)
    return [];
  const own = Object.getOwnPropertyNames(object).filter((name) => !/^(_|constructor$)/.test(name));
  return [...own, ...membersOf(Object.getPrototypeOf(object))];
}

/** The members of what `open` and the stores return, whose classes need not be exported. */
async function instanceNamesOf(release: Release): Promise<string[]> {
  const options = { temporary: true, handleSignals: false, logger: quiet };
  await using loglog = await release.library.open(options);
  const { streams, locks, keys, client, node = null } = loglog;
  const objects: Record<string, object | null> = {
    'open()': loglog,
    'open().streams': streams,
    'open().streams.groups': streams.groups,
    'open().locks': locks,
    'open().keys': keys ?? null,
    'open().client': client,
    'open().client.logs': client.logs,
    'open().node': node,
  };
  if (keys !== undefined) {
    const made = (await import(exportUrl(release, './stores'))) as typeof stores;
    for (const name of [
      'createKeyvStore',
      'createRateLimitStore',
      'createThrottlerStorage',
    ] as const)
      objects[`${name}()`] = await made[name](loglog);
  }
  return Object.entries(objects).flatMap(([path, object]) =>
    membersOf(object).map((member) => `${path}.${member}`),
  );
}

/** Every command with each of its flags, from the completion script. */
async function flagsOf(release: Release): Promise<string[]> {
  const script = await loglog(release, 'completion', 'bash');
  return [...script.matchAll(/^ *('.*)\) words='(.*?)'/gm)].flatMap(([, command, words = '']) =>
    words.split(' ').map((word) => `${command} ${word}`),
  );
}

/** Every entry point, export, member, command and flag. */
export async function publicNamesOf(release: Release): Promise<string[]> {
  const lists = [await exportsOf(release), await instanceNamesOf(release), await flagsOf(release)];
  return [...new Set(lists.flat())].toSorted();
}

async function programsIn(root: string): Promise<Snippet[]> {
  const guides = (await readdir(join(root, 'docs/guide'))).map((name) => `docs/guide/${name}`);
  const texts = await Promise.all(
    ['README.md', ...guides].map((path) => readFile(join(root, path), 'utf8')),
  );
  return texts.flatMap(snippetsIn).filter(({ language }) => language === 'js');
}

/** What programs of earlier guides import, and the repository does not install. */
const libraries = { 'graphql-subscriptions': '3.1.0' };

/** They are installed elsewhere, because a package.json in the directory would hide that of the repository. */
async function linkLibraries(t: Test, { code }: Snippet, directory: string): Promise<void> {
  const needed = Object.entries(libraries).filter(([name]) => code.includes(`from '${name}'`));
  if (needed.length === 0) return;
  const home = await temporaryDirectory(t);
  await installInto(home, ...needed.map(([name, version]) => `${name}@${version}`));
  await symlink(join(home, 'node_modules'), join(directory, 'node_modules'));
}

/** A program with such a call must stop at once. Each has a row on the upgrade page. The list is emptied after a release. */
const removedCalls: readonly { readonly call: RegExp; readonly step: RegExp }[] = [];

/** Omits the programs that are unchanged in the current guides, which project/package.slow.ts runs. */
export async function runsGuides(t: Test, { root }: Release): Promise<void> {
  const [before, after] = await Promise.all([programsIn(root), programsIn(current.root)]);
  t.ok(before.length > 10, `${before.length} programs`);
  const programs = before.filter((old) => !after.some((each) => isDeepStrictEqual(each, old)));
  for (const [index, program] of programs.entries()) {
    await t.test(`program ${index + 1}`, async (t) => {
      // Inside the repository, the package's name resolves to the current code.
      const directory = t.testdir({});
      await linkLibraries(t, program, directory);
      const { exitCode, stdout, stderr } = await runSnippet(program, directory, 120_000);
      const removed = removedCalls.find(({ call }) => call.test(program.code));
      if (removed !== undefined) {
        t.equal(exitCode, 1, 'exit code');
        t.match(stderr, removed.step, 'the error has the upgrade step');
        return;
      }
      t.equal(exitCode, 0, 'exit code', { code: program.code, stderr });
      if (program.output !== undefined) t.equal(stdout, program.output);
    });
  }
}
