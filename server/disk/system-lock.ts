/**
 * Locks a data directory twice. A kernel lock on the file `lock` excludes every process that shares the volume,
 * but needs a native addon. The second lock needs none, and is the only one that release 0.1.0 takes.
 */
import {
  closeSync,
  constants,
  fchownSync,
  fstatSync,
  openSync,
  statSync,
  unlinkSync,
} from 'node:fs';
import { stat } from 'node:fs/promises';
import { createRequire } from 'node:module';
import type { Server } from 'node:net';
import { connect, createServer } from 'node:net';
import { dirname, resolve } from 'node:path';
import lockfile from 'proper-lockfile';
import { LogLogError } from '../../proto/errors.js';
import type { DirectoryLock } from './disk.js';
import { attempt, codeOf, toDiskError } from './system-errors.js';

const lockAnswerMsMax = 1000;

/** Errors of a directory that may still be readable, such as a mounted snapshot. */
const unwritable: ReadonlySet<string> = new Set(['EROFS', 'EACCES', 'EPERM', 'ENOSPC', 'EDQUOT']);

type TryLock = (descriptor: number, options: { readonly shared: boolean }) => boolean;

/** Throws DIRECTORY_IN_USE or DiskError. */
export async function lockDirectory(directory: string): Promise<DirectoryLock> {
  const portable = await (process.platform === 'linux' ? lockBySocket : lockByFile)(directory);
  try {
    const kernel = lockInKernel(directory);
    return { ...kernel, release: () => kernel.release().then(() => portable.release()) };
  } catch (error) {
    await portable.release();
    throw error instanceof LogLogError ? error : toDiskError(`lock ${directory}`, error);
  }
}

/** The file is removed on release, so that tools that only read leave the directory as they found it. */
function lockInKernel(directory: string): DirectoryLock {
  const tryLock = loadTryLock();
  if (tryLock === undefined) return withoutKernelLock('fs-native-extensions cannot be loaded');
  const path = resolve(directory, 'lock');
  for (;;) {
    const file = openLockFile(path);
    if (file === undefined) return withoutKernelLock(`${path} cannot be created`);
    const { descriptor, shared } = file;
    let isLocked: boolean;
    try {
      isLocked = tryLock(descriptor, { shared });
    } catch (error) {
      // SMB and Windows report a conflict with these codes.
      isLocked = false;
      if (codeOf(error) !== 'EACCES' && codeOf(error) !== 'EBUSY') {
        closeSync(descriptor);
        return withoutKernelLock(`the file system does not support locks: ${codeOf(error)}`);
      }
    }
    // The previous holder may have removed the file after it was opened here.
    if (isLocked && isAt(path, descriptor)) {
      let released: Promise<void> | undefined;
      return { release: () => (released ??= unlock(path, file)) };
    }
    closeSync(descriptor);
    if (!isLocked) throw inUse(directory, 'another process, possibly in another container');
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
    if (!unwritable.has(codeOf(error))) throw error;
  }
  try {
    return { descriptor: openSync(path, 'r'), shared: true };
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined;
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

/** Not imported, because a bundler cannot include native code. In a CommonJS bundle `import.meta` is empty. */
function loadTryLock(): TryLock | undefined {
  try {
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
    if (codeOf(error) !== 'EADDRINUSE') throw toDiskError(`lock ${directory}`, error);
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
 * Locks by a directory `<directory>.lock` whose timestamp is renewed while the process lives. The lock of a
 * killed process expires after ten seconds. A process that loses its lock ends with an uncaught error.
 */
async function lockByFile(directory: string): Promise<DirectoryLock> {
  try {
    return { release: await lockfile.lock(directory) };
  } catch (error) {
    if (codeOf(error) !== 'ELOCKED') throw toDiskError(`lock ${directory}`, error);
    throw inUse(directory, 'another process');
  }
}

function inUse(directory: string, holder: string): LogLogError {
  const message = `data directory ${directory} is in use by ${holder}; stop that first`;
  return new LogLogError('DIRECTORY_IN_USE', message);
}
