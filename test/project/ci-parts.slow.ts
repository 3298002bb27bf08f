/** How `.ci/run` counts results and resumes, in a repository whose parts only print totals. */
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { readText } from './repository.js';

const parts = `
  node_version=0 parts=(first second)
  report() { [ ! -f "$1.fault" ] || source "./$1.fault"; echo '# { total: 1, pass: 1 }'; }
  run_part() { echo "ran $1"; suite report "$1"; }`;

function repository(t: Test) {
  const cwd = t.testdir({
    '.gitignore': `${readText('.gitignore')}*.fault\n`,
    test: { 'failed-seeds.txt': '' },
    '.ci': {
      run: readText('.ci/run'),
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

t.test('--all resumes, but only on the same tree and after a pass at full size', async (t) => {
  const { cwd, run, fault } = repository(t);
  t.same(run('first'), [0, 'first']);
  writeFileSync(fault, 'kill -INT $$');
  t.same(run('--all'), [130, 'first', 'second']);
  writeFileSync(fault, 'exit 1');
  t.same(run('--all'), [1, 'second']);
  rmSync(fault);
  t.same(run('--full', 'second'), [0, 'second']);
  t.same(run('--all'), [0]);
  writeFileSync(join(cwd, 'test/failed-seeds.txt'), 'a.slow 1 full');
  t.same(run('--all'), [0, 'first', 'second']);
  writeFileSync(join(cwd, 'uncommitted.ts'), '');
  t.same(run('--all'), [0, 'first', 'second']);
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
