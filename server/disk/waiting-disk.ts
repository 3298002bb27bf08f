/**
 * The disk of a replica: a change that finds it full is repeated until it fits, so no caller can mistake a full disk
 * for a failed one. On a copy-on-write file system or under a quota, even an overwrite or a removal needs space.
 *
 * Repeating is safe, because a failed change is issued again in full, with the same bytes. A failed sync is not a full
 * disk (system-errors.ts), and is never repeated.
 */
import type { Disk, DiskFile } from './disk.js';
import type { DiskSpace } from './disk-space.js';

export function waitingDisk(disk: Disk, space: DiskSpace): Disk {
  const withOpen = (waitsToWrite: boolean): Disk => ({
    async open(...file) {
      const open = (): Promise<DiskFile> => disk.open(...file);
      const opened = await (waitsToWrite ? space.retryIfFull(open) : open());
      return file[1] === 'read' ? opened : waitingFile(opened, space, waitsToWrite);
    },
    makeDirectory: (...directory) => space.retryIfFull(() => disk.makeDirectory(...directory)),
    rename: (from, to) => space.retryIfFull(() => disk.rename(from, to)),
    remove: (path) => space.retryIfFull(() => disk.remove(path)),
    removeTree: (directory) => space.retryIfFull(() => disk.removeTree(directory)),
    list: (directory) => disk.list(directory),
    syncDirectory: (directory) => disk.syncDirectory(directory),
    lengthOf: (path) => disk.lengthOf(path),
    freeBytes: (directory) => disk.freeBytes(directory),
    lock: (directory) => disk.lock(directory),
  });
  return { ...withOpen(true), withoutWaiting: withOpen(false) };
}

/**
 * For a caller that can skip a write, or make space for it: creating and writing a file throw DiskError with `noSpace`.
 * The changes that clean up after that still wait.
 */
export function withoutWaiting(disk: Disk): Disk {
  return disk.withoutWaiting ?? disk;
}

function waitingFile(file: DiskFile, space: DiskSpace, waitsToWrite: boolean): DiskFile {
  return {
    write: waitsToWrite
      ? (parts, position) => space.retryIfFull(() => file.write(parts, position))
      : (parts, position) => file.write(parts, position),
    truncate: (length) => space.retryIfFull(() => file.truncate(length)),
    read: (into, position) => file.read(into, position),
    length: () => file.length(),
    close: () => file.close(),
  };
}
