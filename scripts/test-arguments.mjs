// The arguments and variables of `npm test` and `npm run test:slow`. Tap ignores a mistyped file, and would pass without it.
import { statSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { root, testFiles } from './run-tap.mjs';

/** These options of tap may have their value in the next argument. */
const takesValue = /^(-[gjRt]|--(grep|jobs|reporter|timeout))$/;

/** @type {(message: string) => never} */
export function refuse(message) {
  console.error(message);
  process.exit(2);
}

/**
 * @param {string[]} args
 * @param {'.test.js' | '.slow.js'} ending Selects the files below a directory.
 * @returns {{ files: string[], options: string[] }}
 */
export function splitArguments(args, ending) {
  const isOption = (each, index) => each.startsWith('-') || takesValue.test(args[index - 1] ?? '');
  const paths = args.filter((each, index) => !isOption(each, index));
  return { files: paths.flatMap((path) => filesAt(path, ending)), options: args.filter(isOption) };
}

/** @type {(given: string, ending: '.test.js' | '.slow.js') => string[]} */
function filesAt(given, ending) {
  const path = relative(root, resolve(root, given)).replaceAll('\\', '/');
  const isFile = statSync(resolve(root, path), { throwIfNoEntry: false })?.isFile();
  if (isFile && /\.m?js$/.test(path)) return [path];
  const below = testFiles(ending).filter((file) => file.startsWith(`${path}/`));
  if (below.length > 0) return below;
  return refuse(`'${given}' is not a compiled test, such as dist/test/server/raft/NAME${ending}`);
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
