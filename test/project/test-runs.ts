/** Runs `npm test` or `npm run test:slow` on tests that the caller writes. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Test } from 'tap';
import { owned } from '../support/processes.js';
import { repositoryRoot } from './repository.js';

export const passing = `t.test('passes', async (t) => t.pass());`;

/** Returns the paths. */
export function writeTests(t: Test, sources: Record<string, string>): string[] {
  const files = Object.entries(sources).map(([name, code]) => [
    `${name}.mjs`,
    `import t from 'tap';\n${code}`,
  ]);
  const directory = t.testdir(Object.fromEntries(files));
  return files.map(([name = '']) => join(directory, name));
}

export function start(t: Test, script: 'fast' | 'slow', args: string[], variables = {}) {
  const inherited = Object.entries(process.env).filter(([name]) => !/^(_?TAP|TEST_)/.test(name));
  const bin = join(repositoryRoot, 'node_modules', '.bin');
  const env = { ...Object.fromEntries(inherited), PATH: `${bin}:${process.env['PATH']}` };
  const child = spawn(process.execPath, [`scripts/test-${script}.mjs`, ...args], {
    cwd: repositoryRoot,
    env: { ...env, ...variables },
    detached: true,
  });
  owned(t, child);
  const ended = Promise.all([once(child, 'exit'), text(child.stdout), text(child.stderr)]).then(
    ([[status], stdout, stderr]) => ({ status: status as number, stdout, stderr }),
  );
  return { child, ended };
}
