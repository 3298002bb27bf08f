/** Which slow tests `.ci/run` selects, and which seeds it replays. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { pathToFileURL } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { filesBelow, readText, repositoryRoot } from './repository.js';

const script = (name: string) => import(pathToFileURL(join(repositoryRoot, 'scripts', name)).href);
const { hostTests, hostOf, selects, testsOfLastCommit } = await script('host-tests.mjs');
const { readFailedSeeds, recordFailedSeed } = await script('failed-seeds.mjs');
const { phasesOf } = await script('slow-phases.mjs');

const slow = filesBelow('test', '.slow.ts').map((file) => `dist/${file.replace(/ts$/, 'js')}`);
const hosts = Object.keys(hostTests).map((name) => `dist/test/${name}.slow.js`);

function selectedBy(path: string): string[] {
  return Object.keys(hostTests).filter((name) => selects(path, name));
}

t.test('every host test exists, and its own file selects it', async (t) => {
  t.same(slow.filter(hostOf), hosts.toSorted());
  for (const name of Object.keys(hostTests)) t.same(selectedBy(`test/${name}.slow.ts`), [name]);
  t.ok(testsOfLastCommit.every((name: string) => name in hostTests));
});

t.test('every product file selects a host test, and most select only one', async (t) => {
  const { files } = JSON.parse(readText('package.json')) as { files: string[] };
  const shipped = files.flatMap((path) => /^dist\/(\w+)(\/|$)/.exec(path)?.[1] ?? []);
  const sources = shipped
    .filter((directory) => directory !== 'bundle')
    .flatMap((directory) => filesBelow(directory, ''))
    .filter((path) => /\.\w+$/.test(path));
  const product = ['index.ts', 'scripts/bundle.mjs', 'package-lock.json', ...sources];
  const selecting = (test: (count: number) => boolean): string[] =>
    product.filter((path) => test(selectedBy(path).length));
  t.ok(product.length > 700);
  t.same(
    selecting((count) => count === 0),
    [],
    'add these to scripts/host-tests.mjs',
  );
  t.same(
    selecting((count) => count > 3),
    [],
  );
  t.ok(selecting((count) => count > 1).length < product.length / 20);
  t.same(selectedBy('records/jobs/bullmq/index.ts'), ['interop/nestjs']);
  t.same(selectedBy('scripts/run-tap.mjs'), ['hosts/oldest-node']);
  t.same(selectedBy('docs/guide/streams.md'), []);
});

t.test('every guarantee has a check that every run includes', async (t) => {
  const sectionOf = (page: string, heading: string): string =>
    readText(page)
      .split(/^## /m)
      .find((text) => text.startsWith(heading)) ?? '';
  const guaranteed = sectionOf('docs/guide/guarantees.md', 'What is guaranteed');
  const guarantees = [...guaranteed.matchAll(/^- \*\*(.+?)\.?\*\*/gm)].map(([, name = '']) => name);
  const rows = sectionOf('docs/internals/testing.md', 'Checks of the guarantees').split('\n');
  t.ok(guarantees.length > 10);
  const listed = rows.flatMap((row) => /^\| (.+?) +\|.*\/test\//.exec(row)?.[1] ?? []);
  const promises = ['Programs keep working', 'Stored data opens whole'];
  for (const name of new Set([...guarantees, ...promises, ...listed])) {
    const row = rows.find((each) => each.startsWith(`| ${name} `)) ?? '';
    const checks = [...row.matchAll(/\(\.\.\/\.\.\/(test\/\S+)\.ts\)/g)].map(([, path]) => path);
    const isOmitted = (path?: string): boolean =>
      hosts.includes(`dist/${path}.js`) || readText(`${path}.ts`).includes('skipFileAtQuickSize');
    t.ok(checks.length > 0 && !checks.some(isOmitted), name);
  }
});

t.test('a page of the manual selects the host tests that run its sections', async (t) => {
  const pages = filesBelow('docs', '.md');
  const runbooks = Object.keys(hostTests).filter((name) => name.startsWith('runbooks/'));
  t.ok(runbooks.length > 0);
  for (const name of runbooks) {
    const named = readText(`test/${name}.slow.ts`).matchAll(/([a-z-]+\.md): /g);
    for (const file of new Set(Array.from(named, ([, each]) => each)))
      t.ok(
        pages.some((page) => page.endsWith(`/${file}`) && selects(page, name)),
        `${file} selects ${name}`,
      );
  }
});

t.test('every path that selects a host test exists', async (t) => {
  const exists = (prefix: string): boolean => {
    if (existsSync(join(repositoryRoot, prefix))) return true;
    const directory = prefix.replace(/\/[^/]*$/, '');
    return filesBelow(directory, '').some((file) => file.startsWith(prefix));
  };
  const prefixes = [...new Set(Object.values<string[]>(hostTests).flat())];
  t.same(
    prefixes.filter((prefix) => !exists(prefix)),
    [],
  );
});

t.test('a module that only host tests import selects each of them', async (t) => {
  const importsOf = (file: string): string[] =>
    Array.from(readText(file).matchAll(/ from '(\.[^']+)\.js'/g), ([, path]) =>
      posix.join(posix.dirname(file), `${path}.ts`),
    );
  const sourceOf = (file: string): string => file.replace(/^dist\/(.*)js$/, '$1ts');
  const others = slow.filter((file) => !hosts.includes(file)).map(sourceOf);
  const checkedAnyway = new Set(others.flatMap(importsOf));
  const missed = hosts.flatMap((host) =>
    importsOf(sourceOf(host))
      .filter((path) => path.startsWith('test/') && !checkedAnyway.has(path))
      .filter((path) => !selects(path, hostOf(host)))
      .map((path) => `${path} for ${host}`),
  );
  t.same(missed, []);
});

t.test('every slow file and every failed seed has a process', async (t) => {
  const failed = readFailedSeeds(join(repositoryRoot, 'test', 'failed-seeds.txt'));
  const processes = phasesOf(slow, failed).flatMap((phase: { processes: [] }) => phase.processes);
  const own = processes.filter((each: { replayed?: object }) => each.replayed === undefined);
  t.same(own.flatMap(({ files }: { files: [] }) => files).toSorted(), slow.toSorted());
  t.equal(processes.length, slow.length + failed.length);
  for (const { file, seed, size, count = '' } of failed) {
    t.match(readText(file), '/support/seeds.js', `${file} uses a seed`);
    const env = { TEST_SEED: seed, TEST_SIZE: size, TEST_SEEDS: count };
    t.ok(processes.some((each: { env: object }) => isDeepStrictEqual(each.env, env)));
  }
});

t.test('a failed seed is recorded once, and a mistyped line is an error', async (t) => {
  const directory = t.testdir({
    edited: '\ufeff# comment\r\n\r\nsim/sim.slow\t42  full 1 # a reason\r\nraft/a.test 7 quick',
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
  t.match(readFileSync(path, 'utf8'), /7 quick\nlogs\/simulation.slow 9 quick\n$/);
  t.throws(() => readFailedSeeds(join(directory, 'mistyped')), /mistyped:2: expected 'FILE SEED/);
});

t.test('the exploration needs a number of seconds', async (t) => {
  const args = ['scripts/test-slow.mjs', '--explore', '60'];
  const result = spawnSync(process.execPath, args, { cwd: repositoryRoot, encoding: 'utf8' });
  t.match(result, { status: 2, stderr: /needs a positive whole number/ });
});

t.test('the short group on the oldest Node.js names existing tests', async (t) => {
  const [, list = ''] = /^oldest_node_files=\(([^)]+)\)/m.exec(readText('.ci/run')) ?? [];
  const files = list.trim().split(/\s+/);
  t.ok(files.length > 5);
  t.same(
    files.filter((file) => !existsSync(join(repositoryRoot, file))),
    [],
  );
});
