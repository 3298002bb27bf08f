/** How `.ci/run` counts results and resumes, in a repository whose parts only print totals. */
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { readText } from './repository.js';

const parts = `
  node_version=0 parts=(first second)
  declare -A folders=([first]=test/first [second]=test/second)
  report() { [ ! -f "$1.fault" ] || source "./$1.fault"; echo '# { total: 1, pass: 1 }'; }
  run_part() { echo "ran $1"; suite report "$1"; }`;

function repository(t: Test) {
  const cwd = t.testdir({
    '.gitignore': `${readText('.gitignore')}*.fault\n`,
    'package.json': '{ "version": "1.0.0" }',
    test: { 'failed-seeds.txt': '', first: {}, second: {} },
    '.ci': {
      run: readText('.ci/run'),
      'inputs.sh': readText('.ci/inputs.sh'),
      'parts.sh': parts,
      'install.sh': 'install_node() { :; }; npm() { :; }',
    },
  });
  spawnSync('git', ['init'], { cwd });
  const run = (...args: string[]) => {
    const { status, stdout } = spawnSync('bash', ['.ci/run', ...args], { cwd, encoding: 'utf8' });
    return [status, ...(stdout.match(/(?<=^ran ).*/gm) ?? [])];
  };
  return { cwd, run, fault: join(cwd, 'second.fault') };
}

t.test('--all resumes, but only after a pass at full size', async (t) => {
  const { run, fault } = repository(t);
  t.same(run('first'), [0, 'first']);
  writeFileSync(fault, 'kill -INT $$');
  t.same(run('--all'), [130, 'first', 'second']);
  writeFileSync(fault, 'exit 1');
  t.same(run('--all'), [1, 'second']);
  rmSync(fault);
  t.same(run('--full', 'second'), [0, 'second']);
  t.same(run('--all'), [0]);
});

t.test('--all repeats only the parts that use a changed file', async (t) => {
  const { cwd, run } = repository(t);
  run('--all');
  for (const [path, ...repeated] of [
    ['CHANGELOG.md'],
    ['test/first/a.slow.ts', 'first'],
    ['test/failed-seeds.txt', 'second'],
    ['test/first/helper.ts', 'first', 'second'],
    ['README.md', 'first', 'second'],
    ['index.ts', 'first', 'second'],
  ] as const) {
    writeFileSync(join(cwd, path), 'second/a.slow 1 full');
    t.same(run('--all'), [0, ...repeated], path);
  }
});

t.test('the seed changes only with the version', async (t) => {
  const { cwd, run, fault } = repository(t);
  writeFileSync(fault, 'echo "ran $seed"');
  const first = run('--full', 'second');
  writeFileSync(join(cwd, 'index.ts'), '');
  t.same(run('--full', 'second'), first);
  writeFileSync(join(cwd, 'package.json'), '{ "version": "1.1.0" }');
  t.notSame(run('--full', 'second'), first);
});

t.test(
  'a part fails without totals or without a tool, and a mistyped one is refused',
  async (t) => {
    const { run, fault } = repository(t);
    t.same(run(), [0, 'gate']);
    for (const code of ['exit 0', `echo 'ok 1 - a # SKIP nft is not installed'`]) {
      writeFileSync(fault, code);
      t.same(run('second'), [1, 'second'], code);
    }
    for (const args of [['third'], ['--full'], ['--all', 'first']]) t.same(run(...args), [2]);
  },
);
