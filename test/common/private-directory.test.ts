/** Existing directories that LogLog is given. test/cli/private-directories.slow.ts covers the commands. */
import { chmod, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { isIgnored } from '../../common/creation-mode.js';
import { createPrivateDirectory } from '../../common/private-directory.js';
import { Machine, open } from '../../index.js';
import { add } from '../machine/machine-fixture.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { temporaryDirectory } from '../support/temporary.js';

const options = { skip: process.platform === 'win32' && 'needs file modes' };
const modeOf = async (path: string): Promise<string> =>
  ((await stat(path)).mode & 0o7777).toString(8);

async function directoryWith(t: Test, mode: number, ...names: string[]): Promise<string> {
  const path = join(await temporaryDirectory(t), 'given');
  await mkdir(path);
  await chmod(path, mode);
  for (const name of names) await writeFile(join(path, name), '');
  return path;
}

t.test('an empty directory is closed to others, and its group keeps access', options, async (t) => {
  for (const [mode, expected, ...names] of [
    [0o755, '750'],
    [0o777, '770'],
    [0o2775, '2770', 'lost+found'],
    [0o755, '750', '.gitkeep', '.DS_Store', '.gitignore'],
  ] as const) {
    const path = await directoryWith(t, mode, ...names);
    await createPrivateDirectory(path);
    t.same([await modeOf(path), isIgnored(path)], [expected, true]);
  }
});

t.test('an ignore file keeps its rules', options, async (t) => {
  for (const [given, expected] of [
    ['*\n!.gitignore\n', '*\n!.gitignore\n'],
    ['*.tmp', '*.tmp\n*\n'],
  ] as const) {
    const path = await directoryWith(t, 0o755);
    await writeFile(join(path, '.gitignore'), given);
    await createPrivateDirectory(path);
    const found = await readFile(join(path, '.gitignore'), 'utf8');
    t.same([await modeOf(path), found], ['750', expected]);
  }
});

t.test('a directory with other files is left as it is', options, async (t) => {
  const path = await directoryWith(t, 0o755, 'package.json');
  await t.rejects(open({ directory: path, handleSignals: false }), { code: 'DIRECTORY_NOT_EMPTY' });
  t.same([await modeOf(path), await readdir(path)], ['755', ['package.json']]);
});

t.test('a backup is closed once, and can then be shared', options, async (t) => {
  const path = await directoryWith(t, 0o755, 'backup', 'log');
  await createPrivateDirectory(path);
  t.equal(await modeOf(path), '750');
  await chmod(path, 0o755);
  await createPrivateDirectory(path);
  t.equal(await modeOf(path), '755');
});

async function runApplication(directory: string, archive: string, store: string): Promise<void> {
  await using application = await open({
    directory,
    archive: pathToFileURL(archive).href,
    archiveIntervalMs: 1000,
    handleSignals: false,
  });
  const { client, keys } = application;
  await keys.set('session', 'secret');
  await using machine = await Machine.open(client, { name: 'sum', directory: store, apply: add });
  await machine.submit('1');
  await untilArchived(client);
}

t.test('directories that an earlier release left open are closed', options, async (t) => {
  const made = (): Promise<string> => directoryWith(t, 0o755, '.gitkeep', '.DS_Store');
  const paths = [await made(), await made(), await made()] as const;
  for (const state of ['empty', 'left open']) {
    await runApplication(...paths);
    for (const path of paths) {
      t.same([await modeOf(path), isIgnored(path)], ['750', true], state);
      await chmod(path, 0o755);
      await rm(join(path, '.gitignore'));
    }
  }
});

t.test('in a directory that must stay open, the content is closed', options, async (t) => {
  const [data, archive] = [await directoryWith(t, 0o1777), await directoryWith(t, 0o1777)];
  for (const state of ['empty', 'left open']) {
    await runApplication(data, archive, join(data, 'sum'));
    for (const path of [data, archive]) {
      t.equal(await modeOf(path), '1777');
      for (const name of (await readdir(path)).filter((each) => each !== '.gitignore')) {
        const { mode } = await stat(join(path, name));
        t.equal(mode & 0o007, 0, `${state}: ${name}`);
        await chmod(join(path, name), mode | 0o004);
      }
    }
  }
});
