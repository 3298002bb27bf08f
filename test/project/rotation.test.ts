/** Which slow tests `.ci/run` selects. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from 'tap';
import { filesBelow, repositoryRoot } from './repository.js';

async function list(...flags: string[]): Promise<string[]> {
  const args = ['scripts/test-slow.mjs', '--list', ...flags];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: repositoryRoot });
  return stdout.replaceAll('\\', '/').trim().split('\n');
}

const inEveryRun = [
  'sim/fresh-seeds',
  'disasters/disasters',
  'nemesis/short-run',
  'compat/rolling-upgrade',
  'project/package',
  'interop/node-versions',
];

t.test('consecutive rotations run every slow test', async (t) => {
  const [heading = '', ...first] = await list('--rotation=1000');
  const count = Number(/ of 0 to (\d+)/.exec(heading)?.[1]) + 1;
  const runs = [first];
  for (let step = 1; step < count; step++)
    runs.push((await list(`--rotation=${1000 + step}`)).slice(1));
  const covered = new Set(runs.flat());
  for (const name of inEveryRun)
    t.ok(
      runs.every((files) => files.includes(`dist/test/${name}.slow.js`)),
      `each runs ${name}`,
    );
  t.ok(first.length < covered.size, 'one rotation leaves some out');
  t.same([...covered].sort(), (await list()).sort());
  t.same(
    filesBelow('dist/test', '.slow.js').filter((file) => !covered.has(file)),
    [],
  );
});

t.test('npm test rotates through the other releases of Node.js', async (t) => {
  const versions = await list('--node-versions');
  t.same(
    versions.map((version) => Number.parseInt(version)),
    [20, 22, 26],
  );
  t.same(await list('--node-versions', '--rotation=0'), ['']);
  t.same(await list('--node-versions', '--rotation=5'), versions.slice(0, 1));
});

t.test('a rotation is a whole number', async (t) => {
  await t.rejects(list('--rotation', '1'), { code: 2, stderr: /needs a whole number/ });
});
