/**
 * Locks a data directory twice. The volume lock excludes every process that shares the volume: it is a kernel lock
 * (kernel-lock.ts), or a socket file where the native addon or file system support is missing. The second lock names the
 * process that holds the directory on Linux, and is the only one on Windows without the addon.
 */
import { existsSync, realpathSync } from 'node:fs';
import { readFile, realpath, rm, rmdir, stat, statfs, writeFile } from 'node:fs/promises';
import type { Server } from 'node:net';
import { connect, createServer } from 'node:net';
import { resolve } from 'node:path';
import { DirectoryGuard } from '../../common/directory-guard.js';
import { preserveOwner } from '../../common/file-owner.js';
import { LogLogError } from '../../proto/errors.js';
import type { DirectoryLock } from './disk.js';
import { inUse, KernelLock, loadTryLock, otherContainer } from './kernel-lock.js';
import type { SocketFile } from './socket-file-lock.js';
import { createSocketFile, hasOtherSocket } from './socket-file-lock.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { attempt, toDiskError } from './system-errors.js';

const lockAnswerMsMax = 1000;

/** Outlasts the lock of a killed process whose record does not match, as on file systems without creation times. */
const untilExpired = { retries: 12, factor: 1, minTimeout: 1000 };

/** Linux `f_type` of NFS, CIFS, SMB2, CephFS, FUSE and 9P. A socket there does not reach other machines. */
const networkFileSystems: ReadonlySet<number> = new Set([
  0x6969, 0xff534d42, 0xfe534d42, 0xc36400, 0x65735546, 0x1021997,
]);

/** Throws DIRECTORY_IN_USE or DiskError. */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const held: DirectoryLock[] = [];
  const release = async (): Promise<void> => {
    for (const lock of held.splice(0).reverse()) await lock.release();
  };
  try {
    const guard = new DirectoryGuard(directory);
    held.push({ release: async () => guard.close() });
    if (process.platform === 'linux') held.push(await lockBySocket(directory));
    const volume = await lockVolume(directory);
    held.push(volume);
    if (process.platform !== 'linux')
      held.push(await lockByFile(directory, volume.limitation === undefined));
    guard.check();
    const stopPreserving = preserveOwner(directory, resolve(directory, 'identity'));
    held.push({ release: async () => stopPreserving() });
    return { ...volume, guard, release };
  } catch (error) {
    await release();
    throw error instanceof LogLogError ? error : toDiskError(`lock ${directory}`, error);
  }
}

/** Each kind of holder takes its own lock before it looks for the other kind, so one of two sees the other. */
async function lockVolume(directory: string): Promise<DirectoryLock> {
  const tryLock = loadTryLock();
  const kernel = tryLock && new KernelLock(directory, realpathSync.native(directory), tryLock);
  let socket: SocketFile | undefined;
  const release = async (): Promise<void> => {
    kernel?.release();
    await socket?.release();
  };
  try {
    kernel?.acquire();
    const limitation =
      kernel === undefined ? 'fs-native-extensions cannot be loaded' : kernel.limitation;
    if (limitation !== undefined && process.platform !== 'win32')
      socket = await createSocketFile(directory).catch(() => undefined);
    if (await hasOtherSocket(directory, socket)) throw inUse(directory, otherContainer);
    if (kernel === undefined) checkNoLockFile(directory);
    const isReplaced =
      socket !== undefined && !networkFileSystems.has((await statfs(directory)).type);
    return {
      ...(limitation !== undefined && !isReplaced && { limitation }),
      renew: () => kernel?.acquire(),
      release,
    };
  } catch (error) {
    await release();
    throw error;
  }
}

/** Without the addon, a held lock cannot be told from the file that a crash leaves. */
function checkNoLockFile(directory: string): void {
  const path = resolve(directory, 'lock');
  if (!existsSync(path)) return;
  throw new LogLogError(
    'DIRECTORY_IN_USE',
    `data directory ${directory} may be in use: its lock cannot be tested without the package ` +
      `fs-native-extensions; install that, or delete ${path} if no other process uses the directory`,
  );
}

/**
 * Locks by an abstract Unix socket that is named after the directory's device and inode. The kernel removes
 * it with the process, however that ends. Containers with separate networks do not see each other's lock.
 * A connecting process learns which process holds it.
 */
async function lockBySocket(directory: string): Promise<DirectoryLock> {
  const { dev, ino } = await attempt(`stat ${directory}`, stat(directory, { bigint: true }));
  const path = `\0loglog-${dev}-${ino}`;
  const server = createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.end(String(process.pid));
  });
  try {
    await listen(server, path);
  } catch (error) {
    if (systemCodeOf(error) !== 'EADDRINUSE') throw toDiskError(`lock ${directory}`, error);
    throw inUse(directory, await lockHolder(path));
  }
  // A failed accept, for example with EMFILE, does not affect the lock.
  server.on('error', () => undefined);
  server.unref();
  return {
    release: () => new Promise((done) => server.close(() => done())),
  };
}

/** For people; a process that hangs does not say its number. */
async function lockHolder(path: string): Promise<string> {
  const socket = connect(path);
  socket.setTimeout(lockAnswerMsMax, () => socket.destroy());
  let processId = '';
  try {
    for await (const text of socket.setEncoding('latin1')) processId += text;
  } catch {
    // It has ended meanwhile.
  }
  return processId === '' ? 'another process' : `process ${processId}`;
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((done, fail) => {
    server.once('error', fail);
    // Workers of node:cluster would share the socket otherwise, and each would believe it has the lock.
    server.listen({ path, exclusive: true }, () => {
      server.off('error', fail);
      done();
    });
  });
}

/**
 * Locks by a directory `<directory>.lock` whose timestamp is renewed while the process lives. The lock of a killed
 * process expires after ten seconds. To avoid that wait, a holder of the volume lock records which directory it has
 * created: the next holder of the volume lock knows that its owner is dead.
 */
async function lockByFile(directory: string, hasVolumeLock: boolean): Promise<DirectoryLock> {
  // Loading it installs signal handlers and patches `fs`.
  const { default: lockfile } = await import('proper-lockfile');
  const sibling = `${await realpath(directory)}.lock`;
  const record = resolve(directory, 'lock.sibling');
  const identity = (): Promise<string> =>
    stat(sibling, { bigint: true }).then(
      ({ ino, birthtimeNs }) => `${ino} ${birthtimeNs}`,
      () => 'missing',
    );
  const recorded = await readFile(record, 'utf8').catch(() => undefined);
  if (hasVolumeLock && recorded === (await identity())) await rmdir(sibling).catch(() => undefined);
  // By default, a process that loses this lock ends with an uncaught error.
  const options = hasVolumeLock
    ? { onCompromised: () => undefined, retries: recorded === undefined ? 0 : untilExpired }
    : {};
  const unlockSibling = await lockfile.lock(directory, options).catch((error: unknown) => {
    throw systemCodeOf(error) === 'ELOCKED' ? inUse(directory, 'another process') : error;
  });
  // Without the record, the next start only has to wait.
  if (hasVolumeLock) await writeFile(record, await identity()).catch(() => undefined);
  return {
    async release() {
      await Promise.allSettled([rm(record), unlockSibling()]);
    },
  };
}
