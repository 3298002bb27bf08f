/**
 * The compile cache of Node.js, for programs of this package.
 *
 * The cache is code, so it is kept beside the program, in a directory that only the package's owner can enter. That
 * protects whatever Node.js creates inside, under any umask. Any other user leaves the cache alone: the owner could not
 * delete its files.
 */
import { chmodSync, lstatSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import module from 'node:module';
import { join } from 'node:path';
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

const ownerOnly = 0o700;

const cache = module as CompileCache;
const userId = process.getuid?.();

/** Windows has no modes, and the directory inherits the permissions of the package. */
function isPrivate(directory: string): boolean {
  const { mode, uid } = lstatSync(directory);
  return userId === undefined || (uid === userId && (mode & 0o077) === 0);
}

/** If the cache is not private, another user may have changed its files. */
function clearIfUnfit(directory: string): void {
  if (lstatSync(directory, { throwIfNoEntry: false }) === undefined) return;
  if (!isPrivate(directory) || readdirSync(directory, { recursive: true }).length > cacheFilesMax)
    rmSync(directory, { recursive: true, force: true });
}

function enableCacheIn(directory: string): void {
  clearIfUnfit(directory);
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  const isOverridden = Boolean(NODE_COMPILE_CACHE) || NODE_DISABLE_COMPILE_CACHE !== undefined;
  if (cache.enableCompileCache === undefined || isOverridden) return;
  mkdirSync(directory, { recursive: true, mode: ownerOnly });
  if (!isPrivate(directory)) return;
  cache.enableCompileCache(directory);
  // Node.js has added a subdirectory, and also the directory itself if another process has just cleared it.
  for (const name of ['.', ...readdirSync(directory)]) chmodSync(join(directory, name), ownerOnly);
}

/** Caches the modules that the current thread loads from now on. */
export function enableCompileCache(programUrl: string): void {
  const program = fileURLToPath(programUrl);
  try {
    if (userId !== undefined && userId !== statSync(program).uid) return;
    enableCacheIn(`${program}.cache`);
  } catch {
    // The package is read-only, or another process is changing the cache. The program only starts more slowly.
  }
  setTimeout(() => cache.flushCompileCache?.(), saveAfterMs).unref();
}
