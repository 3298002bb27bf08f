/** The entry point of the bundle for the node's worker thread (scripts/bundle.mjs). */
import { enableCompileCache } from '../../common/compile-cache.js';

enableCompileCache(import.meta.url);
await import('./thread-main.js');
