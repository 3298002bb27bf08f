/**
 * The entry point of the bundle for the node's worker thread (scripts/bundle.mjs). It turns on the compile cache of
 * Node.js, for this thread only.
 *
 * The cache is code, so it is kept beside the bundle, where only those can write who can also change the package. A user
 * other than the package's owner leaves it alone: the owner could not delete its files.
 */
import { readdirSync, rmSync, statSync } from 'node:fs';
import module from 'node:module';
import { fileURLToPath } from 'node:url';

/** Node.js 22.10 and later have these. */
interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

/** The cache is also saved when the thread ends, but a server may be killed instead. */
const saveAfterMs = 5000;

/**
 * Node.js never deletes a cache file. It adds a set for each of its releases and for each path of the package, and on a
 * full disk, every start leaves a set of empty temporary files.
 */
const cacheFilesMax = 2000;

function clearIfOverfull(directory: string): void {
  try {
    if (readdirSync(directory, { recursive: true }).length > cacheFilesMax)
      rmSync(directory, { recursive: true, force: true });
  } catch {
    // The cache is absent or read-only, or another process is changing it.
  }
}

const cache = module as CompileCache;
const here = fileURLToPath(import.meta.url);
if (process.getuid === undefined || process.getuid() === statSync(here).uid) {
  clearIfOverfull(`${here}.cache`);
  cache.enableCompileCache?.(`${here}.cache`);
  setTimeout(() => cache.flushCompileCache?.(), saveAfterMs).unref();
}

await import('./thread-main.js');
