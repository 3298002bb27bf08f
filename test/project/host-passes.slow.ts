/** The record of the host tests that have passed, and the runner that writes it, in a small repository of their own. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { temporaryDirectory } from '../support/temporary.js';
import { repositoryRoot } from './repository.js';

const script = (name: string) => import(pathToFileURL(join(repositoryRoot, 'scripts', name)).href);
const { hostTests } = await script('host-tests.mjs');
const { budgetSeconds, digestsOf, passesFile, recordPass, staleTests } =
  await script('host-passes.mjs');

const names = Object.keys(hostTests);
const testOf = (body: string): string =>
  `import t from 'tap'; t.test('outer', async (t) => { ${body} });`;

/** Every host test has a pass that took `seconds`. */
async function repository(t: Test, seconds = 1) {
  const root = await temporaryDirectory(t);
  const write = (path: string, content: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  };
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@localhost', ...args], {
      cwd: root,
    });
  const commit = (...flags: string[]) => {
    git('add', '--all');
    git('commit', '--quiet', '--no-gpg-sign', '--no-verify', '--message=change', ...flags);
  };
  const setVersion = (version: string) =>
    write('package.json', JSON.stringify({ type: 'module', version }));
  for (const path of ['scripts', '.taprc'])
    cpSync(join(repositoryRoot, path), join(root, path), { recursive: true });
  symlinkSync(join(repositoryRoot, 'node_modules'), join(root, 'node_modules'), 'junction');
  setVersion('1.0.0');
  write('.gitignore', 'node_modules\ndist\n.tap\n*.log\n');
  for (const path of [
    'machine/a.ts',
    'test/third-party/programs/express-node.mjs',
    'README.md',
    passesFile,
  ])
    write(path, '');
  for (const name of [...names, 'other']) write(`dist/test/${name}.slow.js`, testOf('t.pass();'));
  git('init', '--quiet');
  commit();
  for (const [name, digest] of digestsOf(root)) recordPass(root, name, { digest, seconds });
  commit();
  const stale = (): string[] => staleTests(root).map(({ name }: { name: string }) => name);
  return { root, write, commit, setVersion, stale };
}

function runSlow(root: string, ...args: string[]) {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(_?TAP|TEST_|NODE_OPTIONS$)/.test(name),
  );
  const PATH = [join(repositoryRoot, 'node_modules', '.bin'), process.env['PATH']].join(delimiter);
  return spawnSync(process.execPath, ['scripts/test-slow.mjs', '-R', 'tap', ...args], {
    cwd: root,
    env: { ...Object.fromEntries(inherited), PATH },
    encoding: 'utf8',
  });
}

t.test('a test is stale while the content of its paths differs from its pass', async (t) => {
  const { root, write, commit, setVersion, stale } = await repository(t);
  t.same(stale(), []);
  write('notes/other.txt', 'new');
  write('machine/ignored.log', 'new');
  commit('--amend');
  t.same(stale(), [], 'neither the history nor other files matter');
  write('machine/a.ts', 'changed');
  t.same(stale(), ['hosts/test-runners'], 'a changed file');
  write('machine/a.ts', '');
  t.same(stale(), [], 'a reverted change');
  write('machine/b.ts', '');
  t.same(stale(), ['hosts/test-runners'], 'an untracked file');
  rmSync(join(root, 'machine/a.ts'));
  t.same(stale(), ['hosts/test-runners'], 'a renamed file');
  setVersion('1.0.1');
  t.same(stale(), names, 'another version');
});

t.test('an entry counts only for its own test, and a malformed one is an error', async (t) => {
  const { root, write, stale } = await repository(t);
  const record = readFileSync(join(root, passesFile), 'utf8');
  write(passesFile, record.replace(/^hosts\/next .*\n/m, ''));
  t.same(stale(), ['hosts/next']);
  write(passesFile, `<<<<<<< HEAD\n${record}`);
  t.throws(stale, /host-passes\.txt:1: expected 'TEST DIGEST SECONDS'/);
});

t.test('a pass on another tree is not recorded', async (t) => {
  const { root, write, commit, stale } = await repository(t);
  const name = 'interop/failover';
  const passNow = () => ({ digest: digestsOf(root).get(name), seconds: 1 });
  const before = passNow();
  write('test/third-party/programs/express-node.mjs', 'changed');
  t.match(recordPass(root, name, before), 'changed while it ran');
  t.match(
    recordPass(root, name, passNow()),
    'commit test/third-party/programs/express-node.mjs first',
  );
  t.same(stale(), [name]);
  commit();
  t.equal(recordPass(root, name, passNow()), undefined);
  t.same(stale(), []);
});

t.test('the gate runs the stale tests that fit, and otherwise refuses at once', async (t) => {
  const { root, write } = await repository(t, budgetSeconds);
  const listed = () => runSlow(root, '--quick', '--list');
  t.equal(listed().stdout, 'dist/test/other.slow.js\n');
  write('machine/a.ts', 'changed');
  t.match(listed().stdout, /^\S+test-runners\.slow\.js\n\S+other\.slow\.js\n$/);
  write('test/third-party/programs/express-node.mjs', 'changed');
  const refusal = /test-runners: \d+ s\n +interop\/failover: \d+ s\n.*'\.ci\/run --hosts'/;
  t.match(runSlow(root, '--quick'), { status: 2, stdout: /^$/, stderr: refusal });
  write(passesFile, '');
  t.match(listed(), { status: 2, stderr: /hosts\/next: never recorded/ });
});

t.test('--hosts runs the stale tests, and records only complete passes', async (t) => {
  const { root, write, stale } = await repository(t);
  const skipped = (reason: string) => `t.pass(); await t.test('inner', { skip: '${reason}' });`;
  const bodies = {
    'deploy/systemd': skipped('needs root'),
    'hosts/next': 't.fail();',
    'hosts/runtimes': 't.pass();',
    'hosts/servers': 'process.exit(0);',
    'hosts/windows': skipped('Wine is not installed'),
  };
  for (const [name, body] of Object.entries(bodies)) {
    write(`test/${name}.slow.ts`, body);
    write(`dist/test/${name}.slow.js`, testOf(body));
  }
  const filtered = runSlow(
    root,
    '--hosts',
    '--grep=none',
    'dist/test/third-party/platforms/runtimes.slow.js',
  );
  t.match(filtered, { status: 1, stdout: /Failed to record hosts\/runtimes: filter/ });
  t.match(runSlow(root, '--hosts'), {
    status: 1,
    stdout: /Failed to record hosts\/windows: Wine is not installed/,
  });
  t.same(stale(), ['hosts/next', 'hosts/servers', 'hosts/windows']);

  for (const name of stale()) write(`dist/test/${name}.slow.js`, testOf('t.pass();'));
  t.equal(runSlow(root, 'dist/test/third-party/frameworks/next.slow.js').status, 0);
  t.equal(stale().length, 3, 'no other run writes the record');
  t.match(runSlow(root, '--hosts'), { status: 0, stdout: /^# \{ total: 3, pass: 3 \}$/m });
  t.match(runSlow(root, '--hosts'), { status: 0, stdout: /Every host test has passed/ });
});
