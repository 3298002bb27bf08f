/**
 * Puts one mutant into a program: LOGLOG_MUTANT=name node --import ./dist/test/mutants/hooks.js …
 * The module that it changes is patched while it is loaded; no file is touched. Node.js loads this
 * module twice, once in the program and once in the thread that loads modules.
 */
import { register } from 'node:module';
import type { LoadHook } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import { mutations } from './mutants.js';
import { findPlace, mutate } from './mutation.js';
import { compiledRoot, readProduct, unbundled } from './source-search.js';

const name = process.env['LOGLOG_MUTANT'];
const mutation = mutations.find((candidate) => candidate.name === name);
if (mutation === undefined) throw new Error(`LOGLOG_MUTANT names no mutant: ${name}`);

if (isMainThread) register(import.meta.url);

const place = isMainThread ? undefined : findPlace(readProduct(), mutation);

export const load: LoadHook = async (url, context, nextLoad) => {
  const loaded = await nextLoad(url, context);
  // A test may import a second instance of a module, with a query.
  const [path = ''] = url.split('?');
  if (!path.startsWith(compiledRoot.href)) return loaded;
  const file = path.slice(compiledRoot.href.length);
  if (file === place?.module.file) return { ...loaded, source: mutate(place, mutation) };
  // The bundles are not patched, so no module may come from them.
  const source = unbundled(file);
  return source === undefined ? loaded : { ...loaded, source };
};
