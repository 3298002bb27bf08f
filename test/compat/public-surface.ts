/** Programs that were written for an earlier release, run on the current code. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import { runSnippet, snippetsIn } from '../project/snippets.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';

const entryPoints = ['index.js', 'client/index.js', 'testing/index.js'];

/** The exports of every entry point, with their static and instance members. */
async function namesOf({ root }: Release): Promise<string[]> {
  const names: string[] = [];
  for (const entry of entryPoints) {
    const exported: object = await import(pathToFileURL(join(root, 'dist', entry)).href);
    for (const [name, value] of Object.entries(exported)) {
      const members = [value, value.prototype ?? {}].flatMap(Object.getOwnPropertyNames);
      names.push(`${entry} ${name}`, ...members.map((member) => `${entry} ${name}.${member}`));
    }
  }
  return names;
}

/** Every command with each of its flags, from the completion script. */
async function flagsOf(release: Release): Promise<string[]> {
  const script = await loglog(release, 'completion', 'bash');
  return [...script.matchAll(/^ *('.*)\) words='(.*?)'/gm)].flatMap(([, command, words = '']) =>
    words.split(' ').map((word) => `${command} ${word}`),
  );
}

export async function keepsNames(t: Test, previous: Release): Promise<void> {
  for (const list of [namesOf, flagsOf]) {
    const [before, after] = await Promise.all([list(previous), list(current)]);
    t.ok(before.length > 100, list.name);
    t.same(
      before.filter((name) => !after.includes(name)),
      [],
    );
  }
}

export async function runsGuides(t: Test, { root }: Release): Promise<void> {
  const guides = (await readdir(join(root, 'docs/guide'))).map((name) => `docs/guide/${name}`);
  const texts = await Promise.all(
    ['README.md', ...guides].map((path) => readFile(join(root, path), 'utf8')),
  );
  const programs = texts.flatMap(snippetsIn).filter(({ language }) => language === 'js');
  t.ok(programs.length > 10);
  for (const [index, program] of programs.entries()) {
    await t.test(`program ${index + 1}`, async (t) => {
      // Inside the repository, the package's name resolves to the current code.
      const { exitCode, stdout, stderr } = await runSnippet(program, t.testdir({}), 120_000);
      t.equal(exitCode, 0, 'exit code', { code: program.code, stderr });
      if (program.output !== undefined) t.equal(stdout, program.output);
    });
  }
}
