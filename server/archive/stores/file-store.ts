/**
 * An object store in a directory, which several processes may share. The root may be a volume with other content, which stays
 * open, so the store denies other users access to everything that it creates.
 */
import { randomUUID } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { copyFile, mkdir, readdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  closedDirectoryMode,
  closedFileMode,
  isOpenToOthers,
} from '../../../common/creation-mode.js';
import { openHandle, writeSyncedFile } from '../../../common/file-handle.js';
import { unfinishedPrefix } from '../../../common/own-content.js';
import { closeArchiveContent, keepFromGit } from '../../../common/private-directory.js';
import { systemClock } from '../../../common/system.js';
import { DiskError } from '../../disk/disk.js';
import { systemDisk as disk } from '../../disk/system-disk.js';
import { attempt, unlessMissing } from '../../disk/system-errors.js';
import { ObjectNames } from '../object-names.js';
import type { ByteRange, ObjectStore, StoredObject, StoreOperation } from '../object-store.js';
import { byName, missingObject, storeFailure, storeRefusal } from '../object-store.js';
import { runStoreCall } from '../store-call.js';
import { checkMounted } from './mount-check.js';

const timeoutMs = 5 * 60_000;

/** An unfinished file of this age was left by a crash. */
const unfinishedAgeMsMax = 60 * 60_000;

/** Hidden files, such as unfinished objects and NFS snapshots, and the unreadable directory of ext4. */
const unlisted = /^\.|^lost\+found$/;

export class FileStore implements ObjectStore {
  readonly url: string;
  readonly directories: NonNullable<ObjectStore['directories']> = {
    checkMounted: (dataDirectory, signal) =>
      this.#call('list', '', signal, () => checkMounted(this.#root, dataDirectory)),
    create: (prefix, signal) =>
      this.#call('put', prefix, signal, async () => {
        await this.#createRoot();
        await this.#hideFromGit(prefix);
        await disk.makeDirectory(join(this.#root, prefix), 'group');
      }),
    check: (prefix, signal) =>
      this.#call('list', prefix, signal, () => this.#checkDirectory('list', prefix)),
  };
  readonly #root: string;
  /** Whether the root has been protected. An earlier release may have left it open to other users. */
  #isRootPrivate = false;
  /** The arguments of `#hideFromGit` that are done: one for each cluster ID. */
  readonly #hidden = new Set<string>();
  /**
   * One read and one write run at a time. A call to a hung mount occupies one of the four threads
   * that also write the log, even after its timeout.
   */
  readonly #queues: Record<'read' | 'write', Promise<unknown>> = {
    read: Promise.resolve(),
    write: Promise.resolve(),
  };

  constructor(url: string, root: string) {
    this.url = url;
    this.#root = root;
  }

  put(name: string, parts: readonly Buffer[], signal?: AbortSignal): Promise<void> {
    return this.#call('put', name, signal, () =>
      this.#publish(name, (path) => writeSyncedFile(path, parts, closedFileMode)),
    );
  }

  get(name: string, range?: ByteRange, signal?: AbortSignal): Promise<Buffer | undefined> {
    return this.#call('get', name, signal, async () => {
      const file = await disk.open(join(this.#root, name), 'read').catch(ignoreMissing);
      if (file === undefined) return undefined;
      try {
        const { position, length } = range ?? { position: 0, length: Infinity };
        const available = Math.max(0, (await file.length()) - position);
        const count = Math.min(length, available);
        const bytes = range?.into?.subarray(0, count) ?? Buffer.allocUnsafeSlow(count);
        return bytes.subarray(0, await file.read(bytes, position));
      } finally {
        await file.close();
      }
    });
  }

  list(prefix: string, signal?: AbortSignal): Promise<StoredObject[]> {
    return this.#call('list', prefix, signal, async () => {
      const objects: StoredObject[] = [];
      const directories = [prefix.slice(0, prefix.lastIndexOf('/') + 1)];
      for (const directory of directories) {
        const path = join(this.#root, directory);
        for (const entry of (await unlessMissing(`list ${path}`, readdir(path))) ?? []) {
          const name = directory + entry;
          if (!name.startsWith(prefix) || unlisted.test(entry)) continue;
          const stats = await unlessMissing(`stat ${name}`, stat(join(path, entry)));
          if (stats?.isDirectory() === true) directories.push(`${name}/`);
          else if (stats !== undefined) objects.push({ name, size: stats.size });
        }
      }
      return objects.sort(byName);
    });
  }

  copy(from: string, to: string, signal?: AbortSignal): Promise<void> {
    return this.#call('copy', from, signal, async () => {
      const source = join(this.#root, from);
      if ((await disk.lengthOf(source)) === undefined) throw missingObject(this, from);
      await this.#publish(to, (path) => copySyncedFile(source, path));
    });
  }

  delete(name: string, signal?: AbortSignal): Promise<void> {
    return this.#call('delete', name, signal, async () => {
      const path = join(this.#root, name);
      await disk.remove(path).then(() => disk.syncDirectory(dirname(path)), ignoreMissing);
    });
  }

  close(): void {
    // No file stays open between calls.
  }

  /** `write` must also sync the file. */
  async #publish(name: string, write: (path: string) => Promise<void>): Promise<void> {
    const unfinished = join(this.#root, unfinishedPrefix + randomUUID());
    const path = join(this.#root, name);
    const lineage = ObjectNames.of(name);
    if (lineage !== undefined) await this.#checkDirectory('put', lineage.prefix);
    if (lineage === undefined || !this.#isRootPrivate) await this.#createRoot();
    await this.#hideFromGit(name);
    await removeAbandoned(this.#root);
    try {
      await attempt(`write ${unfinished}`, write(unfinished));
      if (lineage === undefined) await disk.makeDirectory(dirname(path), 'group');
      else if (name.includes('/', lineage.prefix.length)) await makeSubdirectory(dirname(path));
      await disk.rename(unfinished, path);
    } catch (error) {
      await rm(unfinished, { force: true }).catch(() => undefined);
      throw error;
    }
    await disk.syncDirectory(dirname(path));
  }

  /** The root of a named log is protected by the archive around it, which the nodes of several users may share. */
  async #createRoot(): Promise<void> {
    if (await isInArchive(this.#root)) await disk.makeDirectory(this.#root, 'group');
    else {
      await disk.makeDirectory(this.#root, 'private');
      if (!this.#isRootPrivate) await closeArchiveContent(this.#root);
    }
    this.#isRootPrivate = true;
  }

  /** The root may be a directory of a project, which has no rule for all of its content. */
  async #hideFromGit(name: string): Promise<void> {
    const [top = name] = name.split('/');
    // Only the directories of clusters persist.
    const names = ObjectNames.of(`${top}/0/`) === undefined ? [] : [top];
    if (this.#hidden.has(names.join())) return;
    // The root of a named log has no other content.
    const isNamed = await isInArchive(this.#root);
    await keepFromGit(this.#root, isNamed ? ['*'] : [`${unfinishedPrefix}*`, ...names]);
    this.#hidden.add(names.join());
  }

  async #checkDirectory(operation: StoreOperation, prefix: string): Promise<void> {
    const path = join(this.#root, prefix);
    if ((await unlessMissing(`stat ${path}`, stat(path))) !== undefined) return;
    const reason =
      'the directory is missing; mount the archive on every node; if the volume was mounted after archiving began, ' +
      'it hides the objects, so unmount it and move them onto it; if they are permanently ' +
      `lost, create ${path}`;
    throw storeFailure(operation, `${this.url}/${prefix}`, reason);
  }

  async #call<T>(
    operation: StoreOperation,
    name: string,
    signal: AbortSignal | undefined,
    work: () => Promise<T>,
  ): Promise<T> {
    const url = `${this.url}/${name}`;
    const queue = operation === 'get' || operation === 'list' ? 'read' : 'write';
    // Cleared when the call ends, so that a stuck queue does not retain the bytes of failed uploads.
    let pending: typeof work | undefined = work;
    try {
      return await runStoreCall(systemClock, { operation, url, timeoutMs, signal }, (aborted) => {
        const result = this.#queues[queue].then(
          () => pending?.() ?? Promise.reject<T>(aborted.reason),
        );
        this.#queues[queue] = Promise.allSettled([result]).then(() => undefined);
        return result;
      });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const remedy = 'check the mount, its permissions and its free space';
      const failure = error.systemCode === 'EACCES' ? storeRefusal : storeFailure;
      throw failure(operation, url, `${error.systemCode}; ${remedy}`);
    } finally {
      pending = undefined;
    }
  }
}

/** Whether the path is `logs/NAME` below a directory with the lineages of a default log. */
async function isInArchive(path: string): Promise<boolean> {
  if (basename(dirname(path)) !== 'logs') return false;
  const names = await disk.list(dirname(dirname(path))).catch(() => []);
  return names.some((name) => ObjectNames.of(`${name}/0/`) !== undefined);
}

/** Fails if the parent is missing. */
async function makeSubdirectory(path: string): Promise<void> {
  try {
    await attempt(`create directory ${path}`, mkdir(path, closedDirectoryMode));
  } catch (error) {
    if (error instanceof DiskError && error.systemCode === 'EEXIST') return;
    throw error;
  }
  await disk.syncDirectory(dirname(path));
}

async function copySyncedFile(from: string, to: string): Promise<void> {
  // `copyFile` would also copy the mode of an object that an earlier release has written.
  if (isOpenToOthers(await stat(from)))
    return writeSyncedFile(to, createReadStream(from), closedFileMode);
  await copyFile(from, to);
  const handle = await openHandle(to, 'r+');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

async function removeAbandoned(directory: string): Promise<void> {
  for (const name of await disk.list(directory)) {
    if (!name.startsWith(unfinishedPrefix)) continue;
    const path = join(directory, name);
    const stats = await unlessMissing(`stat ${path}`, stat(path));
    if (stats === undefined || Date.now() - stats.mtimeMs < unfinishedAgeMsMax) continue;
    await disk.remove(path).catch(ignoreMissing);
  }
}

function ignoreMissing(error: unknown): undefined {
  if (error instanceof DiskError && error.systemCode === 'ENOENT') return undefined;
  throw error;
}
