#!/usr/bin/env node
/** The entry point of the command line. It chooses how V8 runs the command before the other modules are loaded. */
import { enableCompileCache } from '../common/compile-cache.js';
import { exitOnSignalsIfFirst } from './shared/first-process.js';
import { tuneV8 } from './shared/v8.js';

/**
 * These commands usually run for long. The others spend much of their time on loading code, so those that may move much data
 * call `tuneV8` once they have connected.
 */
const tunedCommands = new Set([
  ...['serve', 'dev', 'console', 'bench', 'reclaim'],
  ...['backup', 'restore', 'verify', 'survey', 'recover', 'salvage', 'migrate'],
]);

const args = process.argv.slice(2);
const isTuned = tunedCommands.has(args[0] ?? '');
// Changing a flag invalidates all cached code, including that of the built-in modules of Node.js.
if (!isTuned) enableCompileCache(import.meta.url);
exitOnSignalsIfFirst();
const { main } = await import('./program.js');
if (isTuned) tuneV8();
// Ends the process even if a socket or timer is still open.
process.exit(await main(args));
