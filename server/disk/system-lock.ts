/**
 * Locks a data directory twice. The volume lock excludes every process that shares the volume: it is a kernel lock on
 * the file `lock`, or a socket file where the native addon or file system support is missing. The second lock is the
 * only one that release 0.1.0 takes.
 */
import {
  closeSync,
  constants,
  existsSync,
  fchownSync,
  fstatSync,
  openSync,
  statSync,
  unlinkSync,
} from 'node:fs';
import { readFile, realpath, rm, rmdir, stat, statfs, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import type { Server } from 'node:net';
import { connect, createServer } from 'node:net';
import { arch, platform } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { DirectoryGuard } from '../../common/directory-guard.js';
import { LogLogError } from '../../proto/errors.js';
import type { DirectoryLock } from './disk.js';
import { createSocketFile, hasOtherSocket } from './socket-file-lock.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { attempt, toDiskError } from './system-errors.js';

const lockAnswerMsMax = 1000;
const lockRetryMs = 250;

/** Outlasts the lock of a killed process whose record does not match, as on file systems without creation times. */
const untilExpired = { retries: 12, factor: 1, minTimeout: 1000 };

/** Errors of a directory that may still be readable, such as a mounted snapshot. */
const unwritable: ReadonlySet<string> = new Set(['EROFS', 'EACCES', 'EPERM', 'ENOSPC', 'EDQUOT']);

type TryLock = (descriptor: number, options: { readonly shared: boolean }) => boolean;

interface VolumeLock extends DirectoryLock {
  /** Set if the file `lock` could not be created, and no socket file stands in for it. */
  readonly lacksFile?: true;
}

/** Linux `f_type` of NFS, CIFS, SMB2, CephFS, FUSE and 9P. A socket there does not reach other machines. */
const networkFileSystems: ReadonlySet<number> = new Set([
  0x6969, 0xff534d42, 0xfe534d42, 0xc36400, 0x65735546, 0x1021997,
]);

const otherContainer = 'another process, possibly in another container';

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
    if (volume.lacksFile === true) held.push(lockWhenPossible(directory, guard));
    if (process.platform !== 'linux')
      held.push(await lockByFile(directory, volume.limitation === undefined));
    guard.check();
    return { ...volume, guard, release };
  } catch (error) {
    await release();
    throw error instanceof LogLogError ? error : toDiskError(`lock ${directory}`, error);
  }
}

/** A full disk may have no inode for the file. A process of another container could take it once there is one. */
function lockWhenPossible(directory: string, guard: DirectoryGuard): DirectoryLock {
  let lock: DirectoryLock | undefined;
  const timer = setInterval(() => {
    try {
      guard.check();
      const tryLock = loadTryLock();
      lock = tryLock && lockInKernel(directory, tryLock);
      if (lock?.limitation === undefined) clearInterval(timer);
    } catch (error) {
      if (!(error instanceof LogLogError) || error.code !== 'DIRECTORY_IN_USE') return;
      const message = `another container has locked data directory ${directory} while this node could not; stop one of them, and run 'loglog verify'`;
      guard.giveUp(new LogLogError('DISK_FAILED', message));
    }
  }, lockRetryMs).unref();
  return {
    async release() {
      clearInterval(timer);
      await lock?.release();
    },
  };
}

/** Each kind of holder takes its own lock before it looks for the other kind, so one of two sees the other. */
async function lockVolume(directory: string): Promise<VolumeLock> {
  const tryLock = loadTryLock();
  const kernel =
    tryLock === undefined
      ? withoutKernelLock('fs-native-extensions cannot be loaded')
      : lockInKernel(directory, tryLock);
  const { limitation } = kernel;
  const socket =
    limitation === undefined || process.platform === 'win32'
      ? undefined
      : await createSocketFile(directory).catch(() => undefined);
  const lock = socket ?? kernel;
  try {
    if (await hasOtherSocket(directory, socket)) throw inUse(directory, otherContainer);
    if (tryLock === undefined) checkNoLockFile(directory);
    if (socket === undefined) return kernel;
    const isShared = networkFileSystems.has((await statfs(directory)).type);
    return {
      ...(isShared && limitation !== undefined && { limitation }),
      release: () => socket.release(),
    };
  } catch (error) {
    await lock.release();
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

/** The file is removed on release, so that tools that only read leave the directory as they found it. */
function lockInKernel(directory: string, tryLock: TryLock): VolumeLock {
  const path = resolve(directory, 'lock');
  for (;;) {
    const file = openLockFile(path);
    if (file === undefined)
      return { ...withoutKernelLock(`${path} cannot be created`), lacksFile: true };
    const { descriptor, shared } = file;
    let isLocked: boolean;
    try {
      isLocked = tryLock(descriptor, { shared });
    } catch (error) {
      // SMB and Windows report a conflict with these codes.
      isLocked = false;
      if (systemCodeOf(error) !== 'EACCES' && systemCodeOf(error) !== 'EBUSY') {
        closeSync(descriptor);
        return withoutKernelLock(`the file system does not support locks: ${systemCodeOf(error)}`);
      }
    }
    // The previous holder may have removed the file after it was opened here.
    if (isLocked && isAt(path, descriptor)) {
      let released: Promise<void> | undefined;
      return { release: () => (released ??= unlock(path, file)) };
    }
    closeSync(descriptor);
    if (!isLocked) throw inUse(directory, otherContainer);
  }
}

interface LockFile {
  readonly descriptor: number;
  /** A read-only descriptor can only take a shared lock, which still conflicts with a running node. */
  readonly shared: boolean;
}

/** Returns undefined if the file does not exist and cannot be created. */
function openLockFile(path: string): LockFile | undefined {
  try {
    const descriptor = openSync(path, constants.O_RDWR | constants.O_CREAT | constants.O_NOFOLLOW);
    adoptOwner(descriptor, dirname(path));
    return { descriptor, shared: false };
  } catch (error) {
    if (!unwritable.has(systemCodeOf(error))) throw error;
  }
  try {
    return { descriptor: openSync(path, 'r'), shared: true };
  } catch (error) {
    if (systemCodeOf(error) === 'ENOENT') return undefined;
    throw error;
  }
}

/** An interrupted `sudo loglog verify` must not leave a file that the node cannot open for writing. */
function adoptOwner(descriptor: number, directory: string): void {
  try {
    const { uid, gid } = statSync(directory);
    if (fstatSync(descriptor).nlink === 1) fchownSync(descriptor, uid, gid);
  } catch {
    // Only root may change the owner.
  }
}

async function unlock(path: string, { descriptor, shared }: LockFile): Promise<void> {
  try {
    if (!shared && isAt(path, descriptor)) unlinkSync(path);
  } catch {
    // A leftover file is harmless: it is not locked.
  }
  closeSync(descriptor);
}

function isAt(path: string, descriptor: number): boolean {
  const named = statSync(path, { bigint: true, throwIfNoEntry: false });
  return named?.ino === fstatSync(descriptor, { bigint: true }).ino;
}

/** Defined only inside a webpack bundle. */
declare const __webpack_require__: unknown;

/** Not imported, because a bundler cannot include native code. */
function loadTryLock(): TryLock | undefined {
  // The addon crashes Deno.
  if ('deno' in process.versions) return undefined;
  try {
    // webpack drops the next block, in which it would fail on the binary. In a CommonJS bundle `import.meta` is empty.
    if (typeof __webpack_require__ !== 'function' && import.meta.url !== undefined) {
      // The file tracers of Next.js miss the package's own search for its binary, so it is named for each of them.
      const require = createRequire(import.meta.url);
      // For webpack, which can evaluate `platform()`, but not `process.platform`. Turbopack cannot bundle this call.
      require.resolve(
        /* turbopackIgnore: true */ `fs-native-extensions/prebuilds/${platform()}-${arch()}/fs-native-extensions.node`,
      );
      // For Turbopack.
      statSync(
        join(
          dirname(require.resolve('fs-native-extensions/package.json')),
          'prebuilds',
          `${platform()}-${arch()}`,
          'fs-native-extensions.node',
        ),
      );
      return (require('fs-native-extensions') as { tryLock: TryLock }).tryLock;
    }
    const load = createRequire(import.meta.url ?? __filename);
    return (load('fs-native-extensions') as { tryLock: TryLock }).tryLock;
  } catch {
    return undefined;
  }
}

function withoutKernelLock(limitation: string): DirectoryLock {
  return { limitation, release: async () => undefined };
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

function inUse(directory: string, holder: string): LogLogError {
  const message = `data directory ${directory} is in use by ${holder}; stop that first`;
  return new LogLogError('DIRECTORY_IN_USE', message);
}
