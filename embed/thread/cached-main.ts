/**
 * The entry point of the bundle for the node's worker thread (scripts/bundle.mjs). It turns on the compile cache of
 * Node.js, for this thread only.
 *
 * The cache is code, so it is kept beside the bundle, where only those can write who can also change the package. A user
 * other than the package's owner leaves it alone: the owner could not delete its files.
 */
import { statSync } from 'node:fs';
import module from 'node:module';
import { fileURLToPath } from 'node:url';

/** Node.js 22.10 and later have these. */
interface CompileCache {
  enableCompileCache?(directory: string): unknown;
  flushCompileCache?(): void;
}

/** The cache is also saved when the thread ends, but a server may be killed instead. */
const saveAfterMs = 5000;

const cache = module as CompileCache;
const here = fileURLToPath(import.meta.url);
if (process.getuid === undefined || process.getuid() === statSync(here).uid) {
  cache.enableCompileCache?.(`${here}.cache`);
  setTimeout(() => cache.flushCompileCache?.(), saveAfterMs).unref();
}

await import('./thread-main.js');
