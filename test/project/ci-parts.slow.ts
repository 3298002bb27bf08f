/** How `.ci/run` counts results and resumes, in a repository whose parts only print totals. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { readText } from './repository.js';

const parts = `
  node_version=0 parts=(first second)
  declare -A folders=()
  report() { [ ! -f "$1.fault" ] || source "./$1.fault"; echo '# { total: 1, pass: 1 }'; }
  run_part() { echo "ran $1"; suite report "$1"; }`;

function repository(t: Test) {
  const cwd = t.testdir({
    '.gitignore': `${readText('.gitignore')}*.fault\n`,
    'package.json': '{ "version": "1.0.0" }',
    test: { 'retried-files.txt': readText('test/retried-files.txt') },
    '.ci': {
      run: readText('.ci/run'),
      'parts.sh': parts,
      'install.sh': 'install_node() { :; }; npm() { :; }',
    },
  });
  spawnSync('git', ['init'], { cwd });
  const output = (...args: string[]) =>
    spawnSync('bash', ['.ci/run', ...args], { cwd, encoding: 'utf8' });
  const run = (...args: string[]) => {
    const { status, stdout } = output(...args);
    return [status, ...(stdout.match(/(?<=^ran ).*/gm) ?? [])];
  };
  return { cwd, run, output, fault: join(cwd, 'second.fault') };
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

t.test('--all repeats a part without folders after a change', async (t) => {
  const { cwd, run } = repository(t);
  run('--all');
  writeFileSync(join(cwd, 'test/failed-seeds.txt'), 'a.slow 1 full');
  t.same(run('--all'), [0]);
  writeFileSync(join(cwd, 'index.ts'), '');
  t.same(run('--all'), [0, 'first', 'second']);
});

t.test('the summary lists the time of each file, and a retried file stops a release', async (t) => {
  const { cwd, run, output, fault } = repository(t);
  writeFileSync(
    fault,
    `printf '%s\\n' '   12.5 s  b' '    3.0 s  a' >>"$TEST_REPORT"
     echo '# { total: 1, pass: 0, fail: 1 }'
     echo '# Passed on retry: b  # late'`,
  );
  const { status, stdout } = output('second');
  t.equal(status, 0);
  t.match(stdout, /^# Files\n# +3\.0 s {2}a\n# +12\.5 s {2}b\n/m);
  t.match(stdout, /^# Passed only on retry.*\nb {2}# late\n\n1 passed, 0 failed\n$/m);
  t.same(run('--all'), [0, 'first', 'second']);
  appendFileSync(join(cwd, 'test/retried-files.txt'), 'b  # late\n');
  t.same(run(), [0, 'gate']);
  t.same(run('--all'), [1]);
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
    for (const code of ['exit 0', `echo '1.0 s  a, lacks a tool' >>"$TEST_REPORT"`]) {
      writeFileSync(fault, code);
      t.same(run('second'), [1, 'second'], code);
    }
    for (const args of [['third'], ['--full'], ['--all', 'first']]) t.same(run(...args), [2]);
  },
);
