/** Test files that share a process: scripts/test-process.mjs. */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { repositoryRoot } from './repository.js';

interface Outcome {
  readonly status: number | null;
  readonly stdout: string;
  /** Whether each file that started has passed; undefined if it did not end. */
  readonly passed: Readonly<Record<string, boolean | undefined>>;
}

const seedsFile = 'seeds.js';

function runTogether(t: Test, sources: Record<string, string>, shared = 'whole'): Outcome {
  const modules = Object.entries(sources).map(([name, code]) => [
    `${name}.mjs`,
    `import t from 'tap';\n${code}`,
  ]);
  const directory = t.testdir({
    ...Object.fromEntries(modules),
    support: { [seedsFile]: 'export const firstSeed = 7;' },
  });
  const files = modules.map(([name = '']) => relative(repositoryRoot, join(directory, name)));
  const journal = join(directory, 'journal');
  // A file, as in a real run. With --eval, Node.js 24 loads `domain`, which makes tap crash at an uncaught error.
  const entry = join(directory, 'entry.mjs');
  const runner = pathToFileURL(join(repositoryRoot, 'scripts/test-process.mjs'));
  const plan = JSON.stringify({ files, shared, journal });
  writeFileSync(entry, `import { run } from '${runner.href}';\nawait run(${plan});`);
  const { status, stdout } = spawnSync(
    process.execPath,
    ['--import=./scripts/plain-tests.mjs', entry],
    { cwd: repositoryRoot, encoding: 'utf8', env: { ...process.env, TAP_BAIL: '0' } },
  );
  const records = readFileSync(journal, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { file: string; passed?: boolean });
  const passed = records.map(({ file, passed }) => [basename(file, '.mjs'), passed]);
  return { status, stdout, passed: Object.fromEntries(passed) };
}

const passing = `t.test('passes', async (t) => t.pass());`;

t.test('each file has its own result, teardown and environment', async (t) => {
  const { status, passed } = runTogether(t, {
    leaking: `
      process.env.LEAKED = '1';
      const timer = setInterval(() => {}, 1000);
      t.teardown(() => clearInterval(timer));
      ${passing}`,
    failing: `t.test('fails', async (t) => t.fail());`,
    throwing: `throw new Error('at the top level');`,
    empty: '',
    last: `t.test('is clean', async (t) => t.equal(process.env.LEAKED, undefined));`,
  });
  t.same(passed, { leaking: true, failing: false, throwing: false, empty: false, last: true });
  t.equal(status, 1);
});

const fatal = {
  'an error after the last test': `${passing} setTimeout(() => Promise.reject(new Error()), 50);`,
  'an exception after the last test': `${passing} setTimeout(() => { throw new Error(); }, 50);`,
  'a rejection during a test': `t.test('rejects', async (t) => {
    void Promise.reject(new Error());
    await new Promise((resolve) => setTimeout(resolve, 50));
    t.pass();
  });`,
  'a test that never ends': `t.test('waits', () => new Promise(() => {}));`,
  'an early exit': `t.test('exits', async () => process.exit(0));`,
};

for (const [name, culprit] of Object.entries(fatal)) {
  t.test(`${name} is attributed to its file`, async (t) => {
    const { status, passed } = runTogether(t, { first: passing, culprit, last: passing });
    t.not(status, 0);
    t.equal(passed['first'], true);
    t.ok('culprit' in passed && passed['culprit'] !== true);
  });
}

t.test('a new seed repeats only the tests that depend on it', async (t) => {
  const random = `
    import { firstSeed as seed } from './support/${seedsFile}';
    const draw = () => dice();
    function dice() { return { seed }; }
    t.test('direct', async (t) => t.ok(seed));
    t.test('indirect', async (t) => t.ok(draw()));
    t.test('constant', async (t) => t.pass());
    for (const each of [seed]) t.test('in a loop', async (t) => t.ok(each));`;
  const { status, stdout } = runTogether(t, { random }, 'seeded');
  t.equal(status, 0);
  t.same(stdout.match(/(?<=^ +# Subtest: ).*/gm), ['direct', 'indirect', 'in a loop']);
});
