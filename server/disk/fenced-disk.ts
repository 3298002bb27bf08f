/**
 * A disk whose user can be shut out. A stopped replica may still be in the middle of a trim, which must not remove or
 * rename files once the same process has opened the directory again. After the fence, it ends as in a crash.
 */
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from './disk.js';

export interface FencedDisk extends Disk {
  /** Rejects further operations on paths, and resolves when those in flight have ended. Open files stay usable. */
  fence(): Promise<void>;
}

export function fencedDisk(disk: Disk): FencedDisk {
  const pending = new Set<Promise<unknown>>();
  let isFenced = false;
  const run = async <Value>(operation: () => Promise<Value>): Promise<Value> => {
    if (isFenced) throw new LogLogError('SHUTTING_DOWN', 'the replica has stopped');
    const running = operation();
    pending.add(running);
    try {
      return await running;
    } finally {
      pending.delete(running);
    }
  };
  return {
    open: (...file) => run(() => disk.open(...file)),
    list: (directory) => run(() => disk.list(directory)),
    makeDirectory: (...directory) => run(() => disk.makeDirectory(...directory)),
    rename: (from, to) => run(() => disk.rename(from, to)),
    remove: (path) => run(() => disk.remove(path)),
    removeTree: (directory) => run(() => disk.removeTree(directory)),
    syncDirectory: (directory) => run(() => disk.syncDirectory(directory)),
    lengthOf: (path) => run(() => disk.lengthOf(path)),
    freeBytes: (directory) => run(() => disk.freeBytes(directory)),
    lock: (directory) => run(() => disk.lock(directory)),
    async fence() {
      isFenced = true;
      await Promise.allSettled(pending);
    },
  };
}
