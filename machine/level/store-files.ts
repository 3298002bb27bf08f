/** The real files of a store that LevelDB does not manage. */
import { rename, unlink } from 'node:fs/promises';
import type { FileHandle } from '../../common/file-handle.js';
import { openHandle, writeAll } from '../../common/file-handle.js';
import { spaceOf } from '../../common/file-system-space.js';
import type { IndexFile } from '../index/index-file.js';
import type { IndexFiles } from '../index/saved-index.js';
import type { StoreDirectory } from './store-directory.js';

/** A save runs in the background, so each of its operations checks that the directory is still the store's. */
export function indexFilesIn(directory: StoreDirectory): IndexFiles {
  const checked = async <Result>(operation: () => Promise<Result>): Promise<Result> => {
    directory.checkLocation();
    return operation();
  };
  return {
    open: (path, mode) =>
      checked(async () => indexFileOf(await openHandle(path, mode === 'create' ? 'wx' : 'r+'))),
    rename: (from, to) => checked(() => rename(from, to)),
    remove: (path) => checked(() => unlink(path)),
    syncDirectory,
    freeBytes: async () => (await spaceOf(directory.name)).freeBytes,
  };
}

function indexFileOf(handle: FileHandle): IndexFile {
  return {
    read: async (into, position) => (await handle.read(into, 0, into.length, position)).bytesRead,
    write: (parts, position) => writeDurably(handle, parts, position),
    async truncate(length) {
      await handle.truncate(length);
      await handle.datasync();
    },
    length: async () => (await handle.stat()).size,
    close: () => handle.close(),
  };
}

export async function writeDurably(
  handle: FileHandle,
  parts: readonly Buffer[],
  position: number,
): Promise<void> {
  await writeAll(handle, parts, position);
  await handle.datasync();
}

/** Windows and some network file systems cannot sync a directory. A file that is lost then is rebuilt from the log. */
export async function syncDirectory(path: string): Promise<void> {
  let handle: FileHandle | undefined;
  try {
    handle = await openHandle(path, 'r');
    await handle.sync();
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException;
    if (!['EPERM', 'EISDIR', 'EINVAL', 'ENOTSUP', 'EBADF'].includes(code)) throw error;
  } finally {
    await handle?.close();
  }
}
