/** The data directory of `open`: its other names, and temporary ones. */
import { rmSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { realPathOf } from '../common/directories.js';

/** The key that names the directory, possibly through a symbolic link; otherwise the directory itself. */
export function sameDirectoryIn(known: ReadonlyMap<string, unknown>, directory: string): string {
  if (known.has(directory)) return directory;
  const real = realPathOf(directory);
  return [...known.keys()].find((key) => isAbsolute(key) && realPathOf(key) === real) ?? directory;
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
