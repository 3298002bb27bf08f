import { spawnSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { sharedFixture } from './fixtures.js';
import { temporaryDirectory } from './temporary.js';

async function startRun(t: Test): Promise<void> {
  process.env['SHARED_FIXTURES'] = await temporaryDirectory(t);
  t.teardown(() => void delete process.env['SHARED_FIXTURES']);
}

t.test('a fixture is built once per run, and callers wait for it', async (t) => {
  let builds = 0;
  const read = async (): Promise<string> => {
    const directory = await sharedFixture(t, 'example', (into) =>
      writeFile(join(into, 'build'), String((builds += 1))),
    );
    return readFile(join(directory, 'build'), 'utf8');
  };
  await startRun(t);
  t.same(await Promise.all([read(), read(), read()]), ['1', '1', '1']);
  await startRun(t);
  t.equal(await read(), '2', 'another run');
  delete process.env['SHARED_FIXTURES'];
  t.same([await read(), await read()], ['3', '4'], 'a file that runs alone');
});

t.test('a build that fails or is killed fails every caller', async (t) => {
  await startRun(t);
  const unused = async (): Promise<unknown> => t.fail('built again');
  await t.rejects(
    sharedFixture(t, 'broken', () => Promise.reject(new Error('no compiler'))),
    /no compiler/,
  );
  await t.rejects(sharedFixture(t, 'broken', unused), /cannot build broken: .*no compiler/);

  const program = `
    import { sharedFixture } from '${new URL('fixtures.js', import.meta.url).href}';
    await sharedFixture(undefined, 'killed', () => process.exit());`;
  spawnSync(process.execPath, ['--input-type=module', '--eval', program]);
  await t.rejects(sharedFixture(t, 'killed', unused), /the process that began it has ended/);
});
