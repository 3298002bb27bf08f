// The arguments and variables of `npm test` and `npm run test:slow`. Tap ignores a mistyped file, and would pass without it.
import { statSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { root } from './run-tap.mjs';

/** These options of tap may have their value in the next argument. */
const takesValue = /^(-[gjRt]|--(grep|jobs|reporter|timeout))$/;

/** @type {(message: string) => never} */
export function refuse(message) {
  console.error(message);
  process.exit(2);
}

const omitOption = '--omit=';

/**
 * @typedef {object} Selection
 * @property {string[]} files The files that are named, as compiled paths.
 * @property {(file: string) => boolean} isInFolders Whether a compiled test is in a named folder. Without any path,
 *   all folders but test/third-party count as named.
 * @property {string[]} options The other arguments.
 */

/**
 * A path is that of a source or of its compiled form. `--omit=FOLDER` excludes a folder.
 *
 * @type {(args: string[]) => Selection}
 */
export function splitArguments(args) {
  if (args.includes('--omit')) refuse('--omit needs its folder in the same word: --omit=FOLDER');
  const isOption = (each, index) => each.startsWith('-') || takesValue.test(args[index - 1] ?? '');
  const paths = args.filter((each, index) => !isOption(each, index)).map(compiledPath);
  const omitted = args
    .filter((each) => each.startsWith(omitOption))
    .map((each) => compiledPath(each.slice(omitOption.length)));
  if (paths.length === 0) {
    paths.push('dist/test');
    omitted.push('dist/test/third-party');
  }
  const isBelow = (folders, file) => folders.some((folder) => `${file}/`.startsWith(`${folder}/`));
  return {
    files: paths.filter((path) => /\.m?js$/.test(path)),
    isInFolders: (file) => !paths.includes(file) && isBelow(paths, file) && !isBelow(omitted, file),
    options: args.filter((each, index) => isOption(each, index) && !each.startsWith(omitOption)),
  };
}

/** @param {string} given */
function compiledPath(given) {
  const path = relative(root, resolve(root, given))
    .replaceAll('\\', '/')
    .replace(/^test(?=\/|$)/, 'dist/test')
    .replace(/\.ts$/, '.js');
  const stat = statSync(resolve(root, path), { throwIfNoEntry: false });
  const form = stat?.isDirectory() ? /^dist\/test(\/|$)/ : /\.((test|slow)\.js|mjs)$/;
  if (stat !== undefined && form.test(path)) return path;
  return refuse(`'${given}' is not a test or a folder of tests, such as test/proto/batch.test.ts`);
}

/**
 * Tap's filters apply to top-level tests, which in a shared process are the files.
 *
 * @param {string[]} options
 */
export function filtersTests(options) {
  return options.some((each) => /^(-[gO]|--grep|--only)/.test(each));
}

/**
 * An empty variable is treated as unset.
 *
 * @returns {{ seed?: string, count?: string }}
 */
export function seedsFromVariables() {
  const [seed, count] = ['SEED', 'SEEDS'].map((name) => process.env[`LOGLOG_${name}`] || undefined);
  if (!/^\d{1,10}$/.test(seed ?? '1')) refuse(`LOGLOG_SEED needs a whole number, got '${seed}'`);
  if (!/^[1-9]\d{0,9}$/.test(count ?? '1'))
    refuse(`LOGLOG_SEEDS needs a positive whole number, got '${count}'`);
  return { seed, count };
}

/** @type {(seeds: { seed?: string, count?: string }, words: string[]) => string} */
export function commandWith({ seed, count }, words) {
  const variables = [seed && `LOGLOG_SEED=${seed}`, count && `LOGLOG_SEEDS=${count}`];
  return [...variables, ...words].filter(Boolean).join(' ');
}
