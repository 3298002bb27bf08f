/** The programs that look for faults say what they can do, and what they cannot understand. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { repositoryRoot } from './repository.js';

const programs = {
  sim: 'simulation/cluster/main.js',
  model: 'simulation/model/main.js',
  mutants: 'mutants/main.js',
  nemesis: 'system/nemesis/main.js',
  linearizability: 'system/linearizability/main.js',
  check: 'simulation/checker/check.js',
  bench: '../bench/main.js',
} as const;
type Program = keyof typeof programs;

const defaults: readonly (readonly [Program, RegExp])[] = [
  ['sim', /--seconds <count> .*\(default: 60\) .*--mode <mode> .*"both", default: "survive"\)/],
  ['model', /--states <count> .*\(default: 1000000\) .*--scope <name> .*"election", "batch", /],
  ['mutants', /--only <name,\.\.\.> .* core, .*--seconds <count> .*\(default: \d+\)/],
  ['nemesis', /--nodes <count> .*default: "3"\) .*--faults <kind,\.\.\.> .* kill-leader, /],
  ['linearizability', /--histories <count> .*\(default: 10\) .*--stale-reads /],
  ['check', /Usage: check .*<file>/],
  ['bench', /--quick .*--rounds <count> .*\(default: 9\) .*--peers <name,\.\.\.> /],
];

const wrong: readonly (readonly [Program, readonly string[], RegExp])[] = [
  ['sim', ['--seconds', '60', '--blackouts', '1'], /cannot be used with/],
  ['model', ['--scope', 'nothing'], /Allowed choices are election, .*, all\.$/],
  ['mutants', ['--only', 'core,nothing'], /'nothing' is no mutant and no area\.$/],
  ['nemesis', ['--faults', 'fire'], /fire is no kind of fault\.$/],
  ['bench', ['--only', 'nothing'], /'nothing'/],
  ['check', [], /missing required argument 'file'$/],
  ['check', ['no-such-history'], /no such file or directory/],
  ['check', ['package.json'], /^error: package.json:1 is not a line of a history/],
];

function run(name: Program, args: readonly string[]) {
  const path = fileURLToPath(new URL(`../${programs[name]}`, import.meta.url));
  return spawnSync(process.execPath, [path, ...args], {
    cwd: repositoryRoot,
    encoding: 'utf8',
  });
}

for (const [name, options] of defaults) {
  t.test(`${name} --help says what there is to choose`, async (t) => {
    const { status, stdout, stderr } = run(name, ['--help']);
    t.match({ status, stderr }, { status: 0, stderr: '' });
    t.match(stdout.replaceAll(/\s+/g, ' '), options);
  });
}

for (const [name, args, reason] of wrong) {
  t.test(`${[name, ...args].join(' ')} is rejected in one line`, async (t) => {
    const { status, stderr } = run(name, args);
    t.equal(status, name === 'check' ? 2 : 1);
    t.match(stderr, /^error: [^\n]+\n$/);
    t.match(stderr.trimEnd(), reason);
  });
}
