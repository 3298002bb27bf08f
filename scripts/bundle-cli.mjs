// A bundle of the command line, for the quick size of the slow tests. They start it thousands of times, and loading its
// 800 modules takes most of each command's CPU time. See test/support/program.ts.
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { root } from './run-tap.mjs';

/** In a node that lives for seconds, V8's top optimizing tier costs a fifth of the CPU time and does not repay it. */
const entry = `
  import { setFlagsFromString } from 'node:v8';
  setFlagsFromString('--no-opt');
  await import('./dist/cli/main.js');`;

/**
 * Keeps paths that are relative to a module, so that `loglog dev` starts its nodes from `dist`.
 *
 * @type {import('esbuild').Plugin}
 */
const originalUrls = {
  name: 'original-urls',
  setup(builder) {
    builder.onLoad({ filter: /\.js$/ }, ({ path }) => {
      if (!path.startsWith(join(root, 'dist'))) return undefined;
      const url = JSON.stringify(pathToFileURL(path).href);
      return { contents: readFileSync(path, 'utf8').replaceAll('import.meta.url', url) };
    });
  },
};

/**
 * Returns the path of the entry point.
 *
 * @param {string} directory
 */
export async function bundleCli(directory) {
  await build({
    stdin: { contents: entry, resolveDir: root },
    entryNames: 'main',
    outdir: directory,
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    // The names of error classes are logged.
    keepNames: true,
    // Two load native code. The others are imported dynamically, and would lose their named exports.
    external: ['classic-level', 'fs-native-extensions', '@aws-sdk/client-s3', '@opentelemetry/api'],
    banner: {
      js: "import { createRequire as r } from 'node:module'; const require = r(import.meta.url);",
    },
    plugins: [originalUrls],
    logLevel: 'error',
  });
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'), 'junction');
  return join(directory, 'main.mjs');
}
