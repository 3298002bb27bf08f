/** The real disk. Only composition roots name this file. */
import { constants } from 'node:fs';
import { dirname, resolve, toNamespacedPath } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AlignedMemory } from './aligned-memory.js';
import type { UnsyncedFile } from './direct-file.js';
import { DirectFile } from './direct-file.js';
import type { Disk, DiskFile, WriteUnit } from './disk.js';
import { blockBytes } from './disk.js';
import { closedDirectoryMode } from '../../common/creation-mode.js';
import { makeDirectories } from '../../common/directories.js';
import type { DirectoryGuard } from '../../common/directory-guard.js';
import { readdir, rename, rm, stat, statfs, unlink } from '../../common/file-calls.js';
import type { FileHandle } from '../../common/file-handle.js';
import { openHandle } from '../../common/file-handle.js';
import { spaceOf } from '../../common/file-system-space.js';
import { makePrivateDirectories } from '../../common/private-directory.js';
import { systemCodeOf } from '../../common/system-codes.js';
import type { Volume } from '../../common/volume.js';
import { lockDirectory } from './system-lock.js';
import { attempt, attemptSync, unlessMissing } from './system-errors.js';
import type { WrittenFile } from './written-files.js';
import { WrittenFiles } from './written-files.js';

const onLinux = process.platform === 'linux';
const onWindows = process.platform === 'win32';

/**
 * On Linux a write with O_DSYNC is durable when it returns, except as direct-file.ts describes. Elsewhere the flag
 * is missing or stops at the drive's cache, and every write is followed by fdatasync.
 */
const durableWrites = onLinux ? constants.O_DSYNC : 0;

/** IOV_MAX of Linux and macOS: the most buffers that one writev takes. */
const writeBuffersMax = 1024;

const openFlags = {
  read: constants.O_RDONLY,
  write: constants.O_RDWR | durableWrites,
  create: constants.O_RDWR | constants.O_CREAT | constants.O_EXCL | durableWrites,
} as const;

export interface SystemDiskOptions {
  /** Confines the paths of a data directory to the directory that was locked. */
  readonly guard?: DirectoryGuard | undefined;
  /** Measures free space in place of the file system. */
  readonly volume?: Volume;
  /** Called for a file whose file system has no O_DIRECT: its blocks go through the cache. */
  readonly onCached?: (path: string) => void;
  /**
   * With this callback, opening a file waits while the process has no free file descriptor. Client connections
   * can use them all, which is not a disk failure. It is called once per wait.
   */
  readonly onNoDescriptors?: (code: string) => void;
}

const descriptorRetryMs = 50;

const renameRetryMs = 50;
const renameAttemptsMax = 100;

const alignedMemory = new AlignedMemory();

export function systemDiskWith(options: SystemDiskOptions): Disk {
  const at = (path: string): string => located(path, options);
  const written = options.guard && new WrittenFiles(options.guard);
  const change: WrittenFiles['change'] = (from, to, operation) =>
    written?.change(from, to, operation) ?? operation();
  return {
    open: (path, mode, unit) => openFile(path, mode, unit ?? 'bytes', options, written),
    makeDirectory: (directory, access) => makeDirectory(resolve(directory), access, options),
    rename: (from, to) =>
      change(from, to, async () =>
        attempt(`rename ${from} to ${to}`, renamePatiently(at(from), at(to))),
      ),
    remove: (path) =>
      change(path, undefined, async () => attempt(`remove ${path}`, unlink(at(path)))),
    syncDirectory: (directory) => syncDirectory(directory, options),
    removeTree: (directory) =>
      change(directory, undefined, async () => {
        const location = at(directory);
        const removal = withDescriptor(options, () =>
          rm(location, { recursive: true, force: true }),
        );
        await attempt(`remove ${directory}`, removal);
      }),
    lengthOf: async (path) => (await unlessMissing(`stat ${path}`, stat(at(path))))?.size,
    async freeBytes(directory) {
      options.guard?.check();
      const space = options.volume?.space(directory) ?? spaceOf(directory);
      return (await attempt(`stat the file system of ${directory}`, space)).freeBytes;
    },
    async list(directory) {
      const location = at(directory);
      const listing = withDescriptor(options, () => readdir(location));
      return ((await unlessMissing(`list ${directory}`, listing)) ?? []).toSorted();
    },
    lock: lockDirectory,
  };
}

/** Messages keep the given path. Throws DISK_FAILED if the data directory is lost. */
function located(path: string, { guard }: SystemDiskOptions): string {
  return guard?.locate(path) ?? path;
}

async function makeDirectory(
  path: string,
  access: 'private' | 'group' | undefined,
  options: SystemDiskOptions,
): Promise<void> {
  const location = located(path, options);
  const making =
    access === 'private'
      ? makePrivateDirectories(location)
      : makeDirectories(location, access === 'group' ? closedDirectoryMode : undefined);
  const first = await attempt(`create directory ${path}`, making);
  if (first === undefined) return;
  // On Windows, mkdir may return its path with a namespace prefix.
  const { length } = toNamespacedPath(first);
  for (let made = toNamespacedPath(location); made.length >= length; made = dirname(made)) {
    await syncDirectory(dirname(made), {});
  }
}

/** Retries only the allocation of a descriptor, never a write or a sync. */
async function withDescriptor<T>(
  { onNoDescriptors }: SystemDiskOptions,
  allocate: () => Promise<T>,
): Promise<T> {
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await allocate();
    } catch (error) {
      const code = systemCodeOf(error);
      if (onNoDescriptors === undefined || (code !== 'EMFILE' && code !== 'ENFILE')) throw error;
      if (isFirst) onNoDescriptors(code);
    }
    await sleep(descriptorRetryMs);
  }
}

export const systemDisk = systemDiskWith({});

async function openFile(
  path: string,
  mode: keyof typeof openFlags,
  unit: WriteUnit,
  options: SystemDiskOptions,
  written: WrittenFiles | undefined,
): Promise<DiskFile> {
  const fileOf = (opened: FileHandle, memory?: AlignedMemory): SystemFile =>
    new SystemFile(
      path,
      opened,
      mode === 'read' ? undefined : written?.add(path, opened.fd),
      memory,
    );
  const location = located(path, options);
  const handle = await attempt(
    `open ${path}`,
    withDescriptor(options, () => openHandle(location, openFlags[mode])),
  );
  if (unit === 'bytes') return fileOf(handle);
  try {
    const direct = await attempt(
      `open ${path}`,
      withDescriptor(options, () => openDirect(location)),
    );
    if (direct === undefined) {
      options.onCached?.(path);
      return fileOf(handle, alignedMemory);
    }
    await handle.close();
    return new DirectFile(fileOf(direct, alignedMemory));
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/**
 * Opens a file with O_DIRECT; undefined if the file system has none. Most of the cost of a cached
 * write is copying into new pages of a growing cache. Half of these
 * pages hold only preallocated space, which nobody reads.
 */
async function openDirect(path: string): Promise<FileHandle | undefined> {
  // Direct I/O fails in Deno.
  if ('deno' in process.versions) return undefined;
  if (!onLinux || (await statfs(path)).bsize > blockBytes) return undefined;
  try {
    return await openHandle(path, openFlags.write | constants.O_DIRECT);
  } catch (error) {
    if (systemCodeOf(error) === 'EINVAL') return undefined;
    throw error;
  }
}

class SystemFile implements UnsyncedFile {
  readonly #path: string;
  readonly #handle: FileHandle;
  readonly #written: WrittenFile | undefined;
  /** For O_DIRECT. */
  readonly #memory: AlignedMemory | undefined;

  constructor(path: string, handle: FileHandle, written?: WrittenFile, memory?: AlignedMemory) {
    this.#path = path;
    this.#handle = handle;
    this.#written = written;
    this.#memory = memory;
  }

  async read(into: Buffer, position: number): Promise<number> {
    let done = 0;
    while (done < into.length) {
      const { bytesRead } = await attempt(
        `read ${this.#path}`,
        this.#handle.read(into, done, into.length - done, position + done),
      );
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return done;
  }

  write(parts: readonly Buffer[], position: number): Promise<void> {
    if (this.#memory === undefined) return this.#write(parts, position);
    return this.#memory.withCopyOf(parts, (pieces) => this.#write(pieces, position));
  }

  /**
   * The check runs while the drive is busy, where it adds no latency. It catches every loss of the file that precedes the
   * write. A later loss cannot be told from one right after the acknowledgement.
   */
  async #write(parts: readonly Buffer[], position: number): Promise<void> {
    const writing = this.#writeAndSync(parts, position);
    try {
      this.#written?.check();
    } finally {
      await writing;
    }
  }

  async #writeAndSync(parts: readonly Buffer[], position: number): Promise<void> {
    // Every call waits for the drive, so a copy costs less than a second call.
    const buffers = parts.length > writeBuffersMax ? [Buffer.concat(parts)] : parts;
    let rest = withoutFirst(buffers, 0);
    let at = position;
    while (rest.length > 0) {
      // The system may stop early.
      const { bytesWritten } = await attempt(`write ${this.#path}`, this.#handle.writev(rest, at));
      at += bytesWritten;
      rest = withoutFirst(rest, bytesWritten);
    }
    if (durableWrites === 0) await this.sync();
  }

  sync(): Promise<void> {
    return attemptSync(this.#path, this.#handle.datasync());
  }

  async truncate(length: number): Promise<void> {
    await attempt(`truncate ${this.#path}`, this.#handle.truncate(length));
    await attemptSync(this.#path, this.#handle.sync());
  }

  async length(): Promise<number> {
    return (await attempt(`stat ${this.#path}`, this.#handle.stat())).size;
  }

  close(): Promise<void> {
    this.#written?.forget();
    return attempt(`close ${this.#path}`, this.#handle.close());
  }
}

/** `parts` without their first `count` bytes, and without empty parts. */
function withoutFirst(parts: readonly Buffer[], count: number): readonly Buffer[] {
  const rest: Buffer[] = [];
  let skip = count;
  for (const part of parts) {
    if (skip < part.length) rest.push(skip === 0 ? part : part.subarray(skip));
    skip = Math.max(0, skip - part.length);
  }
  return rest;
}

async function syncDirectory(directory: string, options: SystemDiskOptions): Promise<void> {
  // Windows flushes only handles that are open for writing.
  const flags = onWindows ? constants.O_RDWR : constants.O_RDONLY;
  const location = located(directory, options);
  const opening = withDescriptor(options, () => openHandle(location, flags));
  const handle = await attempt(`open ${directory}`, opening.catch(unlessUnsupported));
  if (handle === undefined) return;
  try {
    await attemptSync(directory, handle.sync().catch(unlessUnsupported));
  } finally {
    await handle.close();
  }
}

/** Windows does not offer this for every file system, nor for a parent directory such as the root of a drive. */
function unlessUnsupported(error: unknown): undefined {
  if (onWindows && ['EISDIR', 'EPERM', 'EINVAL', 'ENOTSUP'].includes(systemCodeOf(error)))
    return undefined;
  throw error;
}

/** On Windows, a virus scanner or indexer that has just opened the file blocks a rename for a moment. */
async function renamePatiently(from: string, to: string): Promise<void> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await rename(from, to);
    } catch (error) {
      const isBlocked = onWindows && ['EPERM', 'EBUSY', 'EACCES'].includes(systemCodeOf(error));
      if (!isBlocked || attempts === renameAttemptsMax) throw error;
    }
    await sleep(renameRetryMs);
  }
}
