/** Existing directories that LogLog is given. test/cli/private-directories.slow.ts covers the commands. */
import { execFileSync } from 'node:child_process';
import { chmod, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { withStoredStates } from '../../cli/commands/salvage/stored-state.js';
import { isIgnored } from '../../common/creation-mode.js';
import { createPrivateDirectory } from '../../common/private-directory.js';
import { Machine, open } from '../../index.js';
import { LevelDisk } from '../../machine/level/level-disk.js';
import { findLibrary } from '../../machine/sqlite/sqlite-database.js';
import { SqliteStore } from '../../machine/sqlite/sqlite-store.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { FileStore } from '../../server/archive/stores/file-store.js';
import { systemDisk } from '../../server/disk/system-disk.js';
import { encodeManifest } from '../../server/log/backup-manifest.js';
import { storesIn } from '../../server/node/erasure-survey.js';
import { add } from '../machine/machine-fixture.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';

const options = { skip: process.platform === 'win32' && 'needs file modes' };
const modeOf = async (path: string): Promise<string> =>
  ((await stat(path)).mode & 0o7777).toString(8);

const clusterId = 'a'.repeat(64);
const manifest = encodeManifest({ clusterId, clusterName: 'test', segmentBytesMax: 2 ** 20 });

/** Adds files and their directories with the modes of 0.13.0. */
async function addOpen(top: string, content: Buffer | string, ...names: string[]): Promise<void> {
  for (const name of names) {
    await mkdir(dirname(join(top, name)), { recursive: true });
    await writeFile(join(top, name), content);
    await chmod(join(top, name), 0o644);
    for (let path = dirname(name); path !== '.'; path = dirname(path))
      await chmod(join(top, path), 0o755);
  }
}

/** The entries that other users can read. Throws if the group cannot read one. */
async function openIn(path: string): Promise<string[]> {
  const names: string[] = [];
  for (const name of (await readdir(path)).sort()) {
    const { mode } = await stat(join(path, name));
    if ((mode & 0o040) === 0) throw new Error(`the group cannot read ${name}`);
    if ((mode & 0o007) !== 0) names.push(name);
  }
  return names;
}

async function withData(path: string): Promise<string[]> {
  return (await openIn(path)).filter((name) => !/\.(gitignore|lock)$/.test(name));
}

/** What `git add -A` would add in this directory, apart from its ignore file. */
function addedByGit(path: string): string[] {
  const git = (...args: string[]): string =>
    execFileSync('git', ['--git-dir', `${path}.git`, '--work-tree', path, ...args], {
      cwd: path,
      encoding: 'utf8',
      stdio: 'pipe',
    });
  git('init');
  const names = git('ls-files', '--others', '--exclude-standard', '-z').split('\0');
  return names.filter((name) => name !== '' && name !== '.gitignore');
}

function loglog(...args: string[]): void {
  execFileSync(process.execPath, [loglogProgram, ...args], { stdio: 'pipe' });
}

t.beforeEach((t) => {
  const umask = process.umask(0o022);
  t.teardown(() => void process.umask(umask));
});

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
  for (const name of ['backup', 'logs/orders/backup']) {
    const path = await directoryWith(t, 0o755);
    await addOpen(path, manifest, name);
    await createPrivateDirectory(path);
    t.equal(await modeOf(path), '750', name);
    await chmod(path, 0o755);
    await createPrivateDirectory(path);
    t.equal(await modeOf(path), '755', name);
  }
});

t.test('a directory that only resembles one of LogLog is left as it is', options, async (t) => {
  const archive = `${clusterId}/0/backup`;
  const cases: { foreign: string[]; manifests?: string[] }[] = [
    { foreign: ['backup/dump.sql', 'log/app.log'] },
    { foreign: ['backup', 'log'] },
    { foreign: ['identity', 'hard-state'] },
    { foreign: ['CURRENT', 'MANIFEST-000001'] },
    { foreign: ['CURRENT', 'MANIFEST-000001', 'opened', 'notes.txt'] },
    { foreign: [`${clusterId}/config.json`] },
    { foreign: ['.bashrc'], manifests: [archive] },
    { foreign: ['.git/HEAD'], manifests: [archive] },
    { foreign: ['logs/app.log'], manifests: [archive] },
    { foreign: ['logs/app.log'], manifests: ['logs/orders/backup'] },
  ];
  for (const { foreign, manifests = [] } of cases) {
    const path = await directoryWith(t, 0o755);
    await addOpen(path, 'text\n', '.gitignore', ...foreign);
    await addOpen(path, manifest, ...manifests);
    await createPrivateDirectory(path);
    const rules = await readFile(join(path, '.gitignore'), 'utf8');
    t.same([await modeOf(path), rules], ['755', 'text\n'], foreign.join());
  }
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

t.test(
  'in a directory with other content, only what LogLog creates is closed',
  options,
  async (t) => {
    const made = (): Promise<string> => directoryWith(t, 0o755, '.bashrc');
    const [data, archive, store] = [await directoryWith(t, 0o755), await made(), await made()];
    for (const state of ['new', 'left open']) {
      await runApplication(data, archive, store);
      for (const path of [archive, store]) {
        t.same([await modeOf(path), await withData(path)], ['755', ['.bashrc']], state);
        t.same(addedByGit(path), ['.bashrc'], state);
      }
      // As 0.13.0 has left them.
      const inner = join(store, 'loglog-store');
      for (const path of [archive, inner]) await rm(join(path, '.gitignore'));
      for (const name of await readdir(inner)) await rename(join(inner, name), join(store, name));
      await rm(inner, { recursive: true });
      execFileSync('chmod', ['-R', 'o+rX', archive, store]);
    }
    // A source that all users can read does not restrict the umask of the command.
    await chmod(dirname(data), 0o755);
    execFileSync('chmod', ['-R', 'o+rX', data]);
    const backup = await made();
    loglog('backup', backup, '--log', '_machines', '--data', data);
    t.same([await modeOf(backup), await withData(backup)], ['755', ['.bashrc']], 'backup');
    t.same(addedByGit(backup), ['.bashrc'], 'backup');
  },
);

t.test('an archive closes neither `logs` nor files of another program', options, async (t) => {
  const path = await directoryWith(t, 0o755);
  await addOpen(path, '', 'logs/nginx/access.log');
  await addOpen(path, manifest, `${clusterId}/0/backup`, `logs/orders/${clusterId}/0/backup`);
  const store = new FileStore(pathToFileURL(path).href, path);
  await store.copy(`${clusterId}/0/backup`, 'copied');
  await store.put('written', [manifest]);
  t.same(await store.get('copied'), manifest);
  t.same([await withData(path), await openIn(join(path, 'logs'))], [['logs'], ['nginx']]);
  t.same(addedByGit(path), ['copied', 'logs/nginx/access.log', 'written']);
});

t.test(
  'a store has a private subdirectory in a directory that must stay open',
  options,
  async (t) => {
    const path = await directoryWith(t, 0o1777);
    const directory = await directoryWith(t, 0o755);
    await using application = await open({ directory, handleSignals: false });
    await using machine = await Machine.open(application.client, {
      name: 'sum',
      directory: path,
      apply: add,
    });
    await machine.submit('1');
    t.same(await readdir(path), ['.gitignore', 'loglog-store']);
    t.same([await modeOf(path), await openIn(path)], ['1777', ['.gitignore']]);
  },
);

t.test(
  'an exposed store moves whole, even after a crash, but not while in use',
  options,
  async (t) => {
    const path = await directoryWith(t, 0o755);
    const inner = join(path, 'loglog-store');
    const valueIn = async (): Promise<unknown> => {
      const store = await KeyValueStore.open(await LevelDisk.open(path, 'owner'));
      const value = store.get('key');
      await store.close();
      return value;
    };
    const store = await KeyValueStore.open(await LevelDisk.open(path, 'owner'));
    store.transact(() => store.set('key', 'value'));
    await store.advance(1);
    await rm(join(path, '.gitignore'));
    await writeFile(join(path, 'notes.txt'), '');
    await t.rejects(valueIn(), { code: 'DIRECTORY_IN_USE' });
    await store.close();
    await t.rejects(LevelDisk.open(path, 'another'), { code: 'WRONG_CLUSTER' });
    t.notOk((await readdir(path)).includes('loglog-store'));
    for (const leftBehind of [[], ['CURRENT'], ['CURRENT', 'opened', 'LOCK']]) {
      for (const name of leftBehind) await rename(join(inner, name), join(path, name));
      t.same([await valueIn(), await readdir(path)], ['value', ['loglog-store', 'notes.txt']]);
    }
  },
);

const hasSqlite = await findLibrary().then(
  () => true,
  () => false,
);
const withSqlite = { skip: options.skip || (!hasSqlite && 'needs SQLite') };

t.test('a SQLite database and its snapshots are closed', withSqlite, async (t) => {
  const path = await directoryWith(t, 0o755);
  const file = join(path, 'state [1].db');
  await (await SqliteStore.open(file, 'owner')).close();
  await chmod(file, 0o644);
  const store = await SqliteStore.open(file, 'owner');
  t.teardown(() => store.close());
  const snapshot = store.copy();
  t.same([await withData(path), addedByGit(path)], [[], []]);
  await store.restore(Readable.from([...snapshot]), 0);
  t.same([await withData(path), addedByGit(path)], [[], []]);
});

t.test('a directory of certificates is closed unless it has other files', options, async (t) => {
  const path = await directoryWith(t, 0o755);
  loglog('certs', 'ca', 'test', '--directory', path);
  await chmod(path, 0o755);
  await rm(join(path, '.gitignore'));
  await writeFile(join(path, 'site.pem'), '');
  loglog('certs', 'client', 'billing', '--directory', path);
  t.same([await modeOf(path), isIgnored(path)], ['755', false]);
  t.notOk(addedByGit(path).includes('billing-key.pem'));
  await rm(join(path, 'site.pem'));
  loglog('certs', 'node', 'n1', 'localhost', '--directory', path);
  t.same([await modeOf(path), isIgnored(path)], ['750', true]);
});

t.test('a directory with only placeholders is not a store', async (t) => {
  const data = await directoryWith(t, 0o755);
  await addOpen(data, '', 'streams/.DS_Store', 'jobs/CURRENT');
  t.same(await storesIn(systemDisk, data), [join(data, 'jobs')]);
  const missing = join(data, 'missing');
  const salvage = withStoredStates([join(data, 'streams'), missing], () => Promise.resolve());
  await t.rejects(
    salvage,
    { message: /ENOENT.*missing/ },
    'salvage skips it, and reaches the next path',
  );
});
