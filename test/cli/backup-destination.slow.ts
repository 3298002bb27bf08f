/** `loglog backup` of an application into a directory that is shared, busy or badly chosen. */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, mkdir, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import type { LogLog } from '../../index.js';
import { open } from '../../index.js';
import { systemDisk } from '../../server/index.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { HostProcess, until } from '../support/host-process.js';
import { resultOf } from './shell.js';

const running: LogLog[] = [];
const root = await temporaryDirectory(t, () => Promise.all(running.map((each) => each.close())));
const list = (path: string) => readdir(join(root, path));
const modeOf = async (path: string) => (await stat(join(root, path))).mode & 0o777;
process.umask(0o022);
await chmod(root, 0o755);

/** The application has a named log with the name of its directory. */
async function start(name: string): Promise<LogLog> {
  const application = await open({ directory: join(root, name), handleSignals: false });
  running.push(application);
  await application.client.logs.create(name);
  return application;
}

/** Returns the warnings. */
async function loglog(line: string): Promise<string> {
  const child = spawn(process.execPath, [loglogProgram, ...line.split(' ')], { cwd: root });
  const { status, stderr } = await resultOf(child);
  if (status !== 0) throw new Error(stderr);
  return stderr;
}

// The operator has prepared these for a group.
for (const name of ['shop', 'nightly']) await mkdir(join(root, name));
const [shop] = await Promise.all([start('shop'), start('blog')]);

t.test('a refused run writes no named log', async (t) => {
  await loglog('backup nightly --data shop');
  await t.rejects(loglog('backup nightly --data blog'), /WRONG_CLUSTER/);
  t.same(await list('nightly/logs'), ['shop']);

  await mkdir(join(root, 'photos'));
  await writeFile(join(root, 'photos/cat.png'), '');
  await t.rejects(loglog('backup photos --data shop'), /DIRECTORY_NOT_EMPTY/);
  t.same(await list('photos'), ['cat.png']);

  await mkdir(join(root, 'busy'));
  const lock = await systemDisk.lock(join(root, 'busy'));
  await t.rejects(loglog('backup busy --data shop'), /DIRECTORY_IN_USE/);
  await lock.release();
  t.same(await list('busy'), []);
});

t.test('a run keeps the lock while it copies the named logs', async (t) => {
  // Opening a FIFO in place of the manifest blocks the first run at this log.
  await mkdir(join(root, 'twice/logs/shop'), { recursive: true });
  execFileSync('mkfifo', [join(root, 'twice/logs/shop/backup')]);
  const line = 'backup twice --data shop';
  const first = new HostProcess(t, root, [process.execPath, loglogProgram, ...line.split(' ')]);
  await until('the named log', () => existsSync(join(root, 'twice/logs/shop/lock')));
  await t.rejects(loglog(line), /^error: DIRECTORY_IN_USE .*twice is in use/);
  await first.kill();
  await rm(join(root, 'twice/logs/shop/backup'));
  t.equal(await loglog(line), '', 'a killed run does not block the next');
});

t.test('the copies of a private directory are private', async (t) => {
  t.equal(await modeOf('nightly'), 0o750);
  await loglog('backup copies/private --data shop');
  t.equal(await modeOf('copies/private'), 0o700);
  t.equal(await modeOf('copies/private/log'), 0o750);
  await loglog('restore copies/private --data staging');
  t.equal(await modeOf('staging'), 0o700);
});

t.test('a restored copy adds no named log to the backup of the original', async (t) => {
  await start('staging');
  await t.rejects(loglog('backup nightly --data staging'), /is another copy of that cluster/);
  await shop.client.logs.create('later');
  execFileSync('chmod', ['-R', 'a+rX', join(root, 'nightly')]);
  t.match(await loglog('backup nightly --data shop'), 'nightly is readable by all users');
  t.equal(await modeOf('nightly'), 0o755, 'a shared backup keeps its mode');
  t.same(await list('nightly/logs'), ['later', 'shop']);
});

t.test('a backup inside a data directory is refused', async (t) => {
  await symlink(join(root, 'blog/logs'), join(root, 'link'));
  const before = await list('blog');
  for (const line of ['blog/copy --data blog', 'blog/a/b --data shop', 'link/copy --data blog'])
    await t.rejects(loglog(`backup ${line}`), /CONFIG_INVALID .* is inside the data directory/);
  t.same(await list('blog'), before);
  t.equal(await loglog('backup blog-copy --data blog'), '');
});
