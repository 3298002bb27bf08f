/**
 * The kernel's locks on a data directory. The file `lock` is the one that every release takes. On Linux, `hard-state` is
 * locked too, because operators and cleanup jobs delete lock files that they take for stale.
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
import { createRequire } from 'node:module';
import { arch, platform } from 'node:os';
import { dirname, join } from 'node:path';
import { systemCodeOf } from '../../common/system-codes.js';
import { LogLogError } from '../../proto/errors.js';

/** Errors of a directory that may still be readable, such as a mounted snapshot. */
const unwritable: ReadonlySet<string> = new Set(['EROFS', 'EACCES', 'EPERM', 'ENOSPC', 'EDQUOT']);

/** Beyond the end of the file, because some network file systems enforce a lock against reads and writes. */
const hardStateLockOffset = 2 ** 30;

export const otherContainer = 'another process, possibly in another container';

type TryLock = (
  descriptor: number,
  offset: number,
  length: number,
  options: { readonly shared: boolean },
) => boolean;

export class KernelLock {
  /** Why the file `lock` is not locked, if so. */
  limitation: string | undefined;
  readonly #name: string;
  readonly #path: string;
  readonly #hardStatePath: string;
  readonly #tryLock: TryLock;
  #file: LockFile | undefined;
  #hardState: number | undefined;
  #isSupported = true;

  /** `name` is the directory in messages, and `directory` its real path. */
  constructor(name: string, directory: string, tryLock: TryLock) {
    this.#name = name;
    this.#path = join(directory, 'lock');
    this.#hardStatePath = join(directory, 'hard-state');
    this.#tryLock = tryLock;
  }

  /**
   * Takes the locks that are not held: a full disk may have had no inode for the file, or the file was deleted, and a new
   * directory has no `hard-state`. Throws DIRECTORY_IN_USE.
   */
  acquire(): void {
    if (!this.#isSupported) return;
    if (this.#file !== undefined && !isAt(this.#path, this.#file.descriptor)) {
      closeSync(this.#file.descriptor);
      this.#file = undefined;
    }
    if (this.#hardState !== undefined && !isAt(this.#hardStatePath, this.#hardState)) {
      closeSync(this.#hardState);
      this.#hardState = undefined;
    }
    if (this.#hardState === undefined && process.platform === 'linux') this.#lockHardState();
    if (this.#file === undefined && this.#isSupported) this.#lockFile();
  }

  /** The file is removed, so that tools that only read leave the directory as they found it. */
  release(): void {
    if (this.#hardState !== undefined) closeSync(this.#hardState);
    if (this.#file !== undefined) unlock(this.#path, this.#file);
    this.#file = this.#hardState = undefined;
  }

  #lockHardState(): void {
    let descriptor: number;
    try {
      descriptor = openSync(this.#hardStatePath, 'r+');
    } catch {
      // The directory is new or read-only.
      return;
    }
    if (this.#lock({ descriptor, shared: false }, hardStateLockOffset))
      this.#hardState = descriptor;
  }

  #lockFile(): void {
    for (;;) {
      const file = openLockFile(this.#path);
      this.limitation = file === undefined ? `${this.#path} cannot be created` : undefined;
      if (file === undefined || !this.#lock(file, 0)) return;
      // The previous holder may have removed the file after it was opened here.
      if (isAt(this.#path, file.descriptor)) return void (this.#file = file);
      closeSync(file.descriptor);
    }
  }

  /** Locks from the offset on. Closes the descriptor unless that succeeds, and returns false if locks are unsupported. */
  #lock({ descriptor, shared }: LockFile, offset: number): boolean {
    try {
      if (this.#tryLock(descriptor, offset, 0, { shared })) return true;
    } catch (error) {
      // SMB and Windows report a conflict with these codes.
      this.#isSupported = systemCodeOf(error) === 'EACCES' || systemCodeOf(error) === 'EBUSY';
      if (!this.#isSupported)
        this.limitation = `the file system does not support locks: ${systemCodeOf(error)}`;
    }
    closeSync(descriptor);
    if (this.#isSupported) throw inUse(this.#name, otherContainer);
    return false;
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

function unlock(path: string, { descriptor, shared }: LockFile): void {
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
export function loadTryLock(): TryLock | undefined {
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

export function inUse(directory: string, holder: string): LogLogError {
  const message = `data directory ${directory} is in use by ${holder}; stop that first`;
  return new LogLogError('DIRECTORY_IN_USE', message);
}
