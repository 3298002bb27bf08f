/**
 * Makes a program the next release, which speaks one more version of the protocol between nodes:
 * node --import ./dist/test/support/next-release.js …
 * Node.js loads this module twice, once in the program and once in the thread that loads modules.
 */
import { register } from 'node:module';
import type { LoadHook } from 'node:module';
import { isMainThread } from 'node:worker_threads';

const versions = /(peerVersions = \{ min: \d+, max: )(\d+)/;

if (isMainThread) register(import.meta.url);

export const load: LoadHook = async (url, context, nextLoad) => {
  const loaded = await nextLoad(url, context);
  // The declaration is in server/raft/types.js, or in a chunk of the bundle (program.ts).
  if (loaded.format !== 'module') return loaded;
  const source = Buffer.from(loaded.source as Uint8Array).toString();
  const next = (_text: string, head: string, max: string) => `${head}${Number(max) + 1}`;
  return { ...loaded, source: source.replace(versions, next) };
};
