/** The data directory of `open`: its other names, its disappearance, and temporary ones. */
import { realpathSync, rmSync } from 'node:fs';
import { access, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { systemClock } from '../common/system.js';

const checkIntervalMs = 1000;

/** The key that names the directory, possibly through a symbolic link; otherwise the directory itself. */
export function sameDirectoryIn(known: ReadonlyMap<string, unknown>, directory: string): string {
  if (known.has(directory)) return directory;
  const real = realPathOf(directory);
  return [...known.keys()].find((key) => isAbsolute(key) && realPathOf(key) === real) ?? directory;
}

/** The end of the path need not exist yet. */
export function realPathOf(path: string): string {
  try {
    return realpathSync.native(path);
  } catch {
    const parent = dirname(path);
    return parent === path ? path : join(realPathOf(parent), basename(path));
  }
}

/** Returns a function that stops watching. Inode numbers are not compared, because FUSE and overlays may change them. */
export function onceDeleted(directory: string, onDeleted: () => void): () => void {
  let isWatching = true;
  const check = async (): Promise<void> => {
    const isMissing = await access(join(directory, 'identity')).then(
      () => false,
      (error: NodeJS.ErrnoException) => error.code === 'ENOENT',
    );
    if (!isWatching) return;
    if (isMissing) onDeleted();
    else timer = systemClock.after(checkIntervalMs, () => void check());
  };
  let timer = systemClock.after(checkIntervalMs, () => void check());
  return () => {
    isWatching = false;
    timer.cancel();
  };
}

const temporaries = new Set<string>();
const recursively = { recursive: true, force: true, maxRetries: 2 };

/** The directory is also removed when the process exits, for example after a test that has failed before `close`. */
export async function createTemporary(): Promise<{ directory: string; remove(): Promise<void> }> {
  const parent = await mkdtemp(join(tmpdir(), 'loglog-'));
  if (temporaries.size === 0) process.on('exit', removeTemporaries);
  temporaries.add(parent);
  return {
    directory: join(parent, 'data'),
    remove() {
      temporaries.delete(parent);
      if (temporaries.size === 0) process.off('exit', removeTemporaries);
      return rm(parent, recursively);
    },
  };
}

function removeTemporaries(): void {
  for (const parent of temporaries) {
    try {
      rmSync(parent, recursively);
    } catch {
      // Windows keeps open files. The exit status belongs to the application.
    }
  }
}
