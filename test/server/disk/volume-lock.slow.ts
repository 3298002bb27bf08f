/** The directory lock between processes that lack the native addon, or that do not see each other's abstract socket. */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, openSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { Node } from '../../../index.js';
import { loadTryLock } from '../../../server/disk/kernel-lock.js';
import { until } from '../../support/embedded-cluster.js';
import { owned } from '../../support/processes.js';
import { temporaryDirectory } from '../../support/temporary.js';

const moduleUrl = new URL('../../../server/disk/system-disk.js', import.meta.url).href;

/** The lock is taken in child processes, so a mutant has to be loaded there. */
const mutantFlags =
  process.env['LOGLOG_MUTANT'] === undefined
    ? []
    : ['--import', new URL('../../mutants/hooks.js', import.meta.url).href];

interface Host {
  readonly addon: boolean;
  readonly platform?: string;
}

/** Each process gets abstract sockets of its own, as in a container. Resolves with `locked` or the error. */
async function contend(
  t: Test,
  directory: string,
  { addon, platform = process.platform }: Host,
): Promise<{ result: string; child: ChildProcess }> {
  const source = `
    import Module, { createRequire } from 'node:module';
    import { Server } from 'node:net';
    if (${addon}) createRequire('${moduleUrl}')('fs-native-extensions');
    const load = Module._load;
    Module._load = (name, ...rest) => load(!${addon} && /^fs-native/.test(name) ? 'absent' : name, ...rest);
    const { listen } = Server.prototype;
    Server.prototype.listen = function ({ path, ...options }, ...rest) {
      return listen.call(this, { ...options, path: path.replace('\\0', '\\0' + process.pid) }, ...rest);
    };
    Object.defineProperty(process, 'platform', { value: '${platform}' });
    const { systemDisk } = await import('${moduleUrl}');
    const lock = await systemDisk.lock(${JSON.stringify(directory)}).catch((error) => error);
    console.log(lock.code === undefined ? 'locked' : lock.code + ' ' + lock.message);
    if (lock.code === undefined) process.stdin.resume().on('end', () => lock.release());`;
  const args = [...mutantFlags, '--input-type=module', '--eval', source];
  const child = owned(t, spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] }));
  const [line] = await once(child.stdout, 'data');
  return { result: String(line).trim(), child };
}

async function kill(child: ChildProcess): Promise<void> {
  child.kill('SIGKILL');
  await once(child, 'exit');
}

/** Longer than the path of a Unix socket can be. */
async function dataDirectory(t: Test): Promise<string> {
  const directory = join(await temporaryDirectory(t), 'd'.repeat(120));
  mkdirSync(directory);
  return directory;
}

t.test('a holder without the addon excludes every other process until it ends', async (t) => {
  const directory = await dataDirectory(t);
  const first = await contend(t, directory, { addon: false });
  t.equal(first.result, 'locked');
  for (const addon of [false, true])
    t.match(
      (await contend(t, directory, { addon })).result,
      /^DIRECTORY_IN_USE .*another container/,
    );
  await kill(first.child);
  const next = await contend(t, directory, { addon: false });
  t.equal(next.result, 'locked');
  next.child.stdin?.end();
  await once(next.child, 'exit');
  t.strictSame(readdirSync(directory), []);
});

t.test('a process without the addon does not guess whether the kernel lock is held', async (t) => {
  const directory = await dataDirectory(t);
  const first = await contend(t, directory, { addon: true });
  const { result } = await contend(t, directory, { addon: false });
  t.match(result, /^DIRECTORY_IN_USE .*fs-native-extensions; install that, or delete .*lock if/);
  await kill(first.child);
  rmSync(join(directory, 'lock'));
  t.equal((await contend(t, directory, { addon: false })).result, 'locked');
});

t.test('on macOS, the lock of a killed process does not delay the next start', async (t) => {
  for (const addon of [true, false]) {
    const directory = await dataDirectory(t);
    const host = { addon, platform: 'darwin' };
    await kill((await contend(t, directory, host)).child);
    t.equal((await contend(t, directory, host)).result, 'locked');
  }
});

t.test('on macOS, the lock of release 0.1.0 is respected', async (t) => {
  const directory = await dataDirectory(t);
  mkdirSync(`${directory}.lock`);
  const { result } = await contend(t, directory, { addon: true, platform: 'darwin' });
  t.match(result, /^DIRECTORY_IN_USE/);
});

t.test(
  'deleting the file does not release the lock of a node',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const directory = await dataDirectory(t);
    const node = await Node.start({ id: 'n1', clusterName: 'test', directory, thread: false });
    const lock = join(directory, 'lock');
    rmSync(lock);
    const hardState = openSync(join(directory, 'hard-state'), 'r+');
    t.equal(loadTryLock()?.(hardState, 0, 0, { shared: false }), false, 'from the first moment');
    closeSync(hardState);
    t.match((await contend(t, directory, { addon: true })).result, /^DIRECTORY_IN_USE /);
    await until('the file to return for earlier releases', () => existsSync(lock));
    await node.stop();
    t.equal((await contend(t, directory, { addon: true })).result, 'locked');
  },
);

t.test('a node stops if an earlier release has taken a new lock file', async (t) => {
  const directory = await dataDirectory(t);
  const node = await Node.start({
    id: 'n1',
    clusterName: 'test',
    directory,
    thread: false,
    logger: quiet,
  });
  rmSync(join(directory, 'lock'));
  const descriptor = openSync(join(directory, 'lock'), 'w');
  t.ok(loadTryLock()?.(descriptor, 0, 0, { shared: false }));
  t.match(await node.failed, {
    code: 'DISK_FAILED',
    message: /in use by another process.*loglog verify/,
  });
  await node.stop();
  closeSync(descriptor);
});
