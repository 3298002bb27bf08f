// A bundle of the command line, for the quick size of the slow tests. They start it thousands of times, and loading its
// 800 modules takes most of each command's CPU time. See test/support/program.ts.
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { root } from './run-tap.mjs';

/**
 * Replaces the call of `tuneV8` in the entry point. In a node that lives for seconds, V8's top optimizing tier costs a
 * fifth of the CPU time and does not repay it. Other commands change no flag, because V8 would then reject the code
 * caches of all modules that they load.
 */
const tuning = `
  if (process.argv[2] === 'serve') {
    require('node:v8').setFlagsFromString('--no-opt');
    tuneV8();
  }`;

/**
 * Keeps paths that are relative to a module, so that `loglog dev` starts its nodes from `dist`. Only the HTTP threads
 * have an entry point in the bundle.
 *
 * @type {import('esbuild').Plugin}
 */
const adaptModules = {
  name: 'adapt-modules',
  setup(builder) {
    builder.onLoad({ filter: /\.js$/ }, ({ path }) => {
      if (!path.startsWith(join(root, 'dist'))) return undefined;
      const url = JSON.stringify(pathToFileURL(path).href);
      const contents = readFileSync(path, 'utf8')
        .replaceAll('import.meta.url', url)
        .replace(`'http-thread-main.js', ${url}`, "'http-thread-main.mjs', import.meta.url")
        .replace(/(?<=\s)tuneV8\(\);$/m, tuning);
      return { contents };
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
    entryPoints: ['main.js', 'serve/http-thread-main.js'].map((path) =>
      join(root, 'dist/cli', path),
    ),
    entryNames: '[name]',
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
    plugins: [adaptModules],
    logLevel: 'error',
  });
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'), 'junction');
  return join(directory, 'main.mjs');
}
