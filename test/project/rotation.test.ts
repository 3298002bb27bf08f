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

t.test('consecutive rotations run every slow test', async (t) => {
  const [heading = '', ...first] = await list('--rotation=1000');
  const count = Number(/ of 0 to (\d+)/.exec(heading)?.[1]) + 1;
  const covered = new Set(first);
  for (let step = 1; step < count; step++)
    for (const file of (await list(`--rotation=${1000 + step}`)).slice(1)) covered.add(file);
  t.ok(first.length < covered.size, 'one rotation leaves some out');
  t.same([...covered].sort(), (await list()).sort());
  t.same(
    filesBelow('dist/test', '.slow.js').filter((file) => !covered.has(file)),
    [],
  );
});

t.test('a rotation is a whole number', async (t) => {
  await t.rejects(list('--rotation', '1'), { code: 2, stderr: /needs a whole number/ });
});
