/** Which slow tests `.ci/run` selects, and which seeds it replays. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import t from 'tap';
import { gateFiles } from './gate.js';
import { filesBelow, readText, repositoryRoot } from './repository.js';

const script = (name: string) => import(pathToFileURL(join(repositoryRoot, 'scripts', name)).href);
const { readFailedSeeds, recordFailedSeed } = await script('failed-seeds.mjs');
const { quickProcesses, replayOf } = await script('slow-phases.mjs');

t.test('the gate has twelve files on real processes', async (t) => {
  const realTime = filesBelow('test', '.slow.ts').filter((file) => !file.includes('/simulation/'));
  t.equal(new Set(gateFiles).size, 12, 'a file enters only when another leaves');
  t.same(
    gateFiles.filter((file) => !realTime.includes(file)),
    [],
  );
});

function listed(option: string): string[] {
  const args = ['scripts/test-slow.mjs', option, '--list'];
  const output = execFileSync(process.execPath, args, { cwd: repositoryRoot, encoding: 'utf8' });
  return output.trim().split('\n');
}

t.test('a run has every slow file outside test/third-party, and every failed seed', async (t) => {
  const own = filesBelow('test', '.slow.ts')
    .map((file) => file.slice('test/'.length, -'.ts'.length))
    .filter((name) => !name.startsWith('third-party/'));
  const seeded = listed('--seeded');
  for (const failed of readFailedSeeds(join(repositoryRoot, 'test', 'failed-seeds.txt'))) {
    const { file, seed, size, count = '' } = failed;
    const { name, env } = replayOf(failed);
    t.ok(seeded.includes(file.slice('dist/test/'.length, -'.js'.length)), `${file} uses a seed`);
    t.same(env, { TEST_SEED: seed, TEST_SIZE: size, TEST_SEEDS: count });
    own.push(name);
  }
  t.same(listed('--quick').toSorted(), own.toSorted());
});

t.test('at quick size, only the simulations of one folder share a process', async (t) => {
  const compiled = (name: string): string => `dist/test/${name}.slow.js`;
  const names = ['log/a', 'logs/a', 'log/b', 'log/segment-memory'].map(
    (name) => `simulation/${name}`,
  );
  const own = (name: string) => ({ name: `${name}.slow`, files: [compiled(name)] });
  t.strictSame(quickProcesses([...names, 'cli/a', 'cli/b'].map(compiled)), [
    {
      name: 'simulation/log',
      files: ['simulation/log/a', 'simulation/log/b'].map(compiled),
      shared: 'whole',
    },
    { name: 'simulation/logs', files: [compiled('simulation/logs/a')], shared: 'whole' },
    ...['simulation/log/segment-memory', 'cli/a', 'cli/b'].map(own),
  ]);
});

t.test('every test is in one part of .ci/run', async (t) => {
  const [, table = ''] = /^declare -A folders=\(([^)]+)\)/m.exec(readText('.ci/parts.sh')) ?? [];
  const folders = table.match(/test\/[\w/-]+/g) ?? [];
  const tests = ['.slow.ts', '.test.ts'].flatMap((ending) => filesBelow('test', ending));
  t.same(
    tests.filter((file) => folders.filter((each) => file.startsWith(`${each}/`)).length !== 1),
    [],
  );
});

t.test('a search for new seeds runs only the tests that depend on one', async (t) => {
  const args = ['scripts/search-seeds.mjs', '0', '--list'];
  const listed = execFileSync(process.execPath, args, { cwd: repositoryRoot, encoding: 'utf8' });
  const names = listed.split('\n');
  t.ok(names.includes('simulation/cluster/sim.slow'));
  t.ok(names.includes('simulation/liveness/simulation.slow'), 'also through a module beside it');
  t.notOk(names.includes('project/package.slow'));
  t.notMatch(listed, '-seed-');
});

t.test('a failed seed is recorded once, and a mistyped line is an error', async (t) => {
  const directory = t.testdir({
    edited:
      '\ufeff# comment\r\n\r\nsimulation/cluster/sim.slow\t42  full 1 # a reason\r\nserver/raft/a.test 7 quick',
    mistyped: 'simulation/cluster/sim.slow 1 full\nsim/sim.slow 42\n',
  });
  const path = join(directory, 'edited');
  const failed = { file: 'dist/test/simulation/logs/simulation.slow.js', seed: '9', size: 'quick' };
  for (let count = 0; count < 2; count++) recordFailedSeed(path, failed);
  t.same(readFailedSeeds(path), [
    { file: 'dist/test/simulation/cluster/sim.slow.js', seed: '42', size: 'full', count: '1' },
    { file: 'dist/test/server/raft/a.test.js', seed: '7', size: 'quick', count: undefined },
    { ...failed, count: undefined },
  ]);
  t.match(readFileSync(path, 'utf8'), /7 quick\nsimulation\/logs\/simulation.slow 9 quick\n$/);
  t.throws(() => readFailedSeeds(join(directory, 'mistyped')), /mistyped:2: expected 'FILE SEED/);
});

t.test('the short group on the oldest Node.js names existing tests', async (t) => {
  const [, list = ''] = /^oldest_node_files=\(([^)]+)\)/m.exec(readText('.ci/parts.sh')) ?? [];
  const files = list.trim().split(/\s+/);
  t.ok(files.length > 5);
  t.same(
    files.filter((file) => !existsSync(join(repositoryRoot, file))),
    [],
  );
});
