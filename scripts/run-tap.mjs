// Starts tap, either on files or on processes that it runs in a given order.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readdirSync } from 'node:fs';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = dirname(dirname(fileURLToPath(import.meta.url)));
const plainTests = new URL('plain-tests.mjs', import.meta.url).href;
const testProcess = new URL('test-process.mjs', import.meta.url).href;

/** The summary lists the files that take at least this long. */
const listedMsMin = 10_000;

/**
 * @typedef {object} TestProcess
 * @property {string} name
 * @property {string[]} files
 * @property {'whole' | 'seeded'} [shared] Runs the files as subtests: all their tests, or those that use a seed. Without
 *   it, the only file runs as the main program.
 * @property {Record<string, string>} [env] An empty value removes a variable.
 * @property {boolean} [collectsRarely] Trades memory for speed.
 * @property {number} [startBeforeMs] After this wall-clock time, the remaining files are skipped.
 */

/**
 * @typedef {object} RunOptions
 * @property {string[]} args For tap.
 * @property {NodeJS.ProcessEnv} env
 * @property {(file: string, testProcess: TestProcess) => void} onFailure Prints how to repeat a file.
 * @property {(name: string) => string} repeatProcess The command that repeats a process.
 */

/**
 * The compiled tests, sorted, relative to the repository and with `/`.
 *
 * @param {'.test.js' | '.slow.js'} ending
 */
export function testFiles(ending) {
  return readdirSync(join(root, 'dist', 'test'), { recursive: true })
    .map((name) => `dist/test/${name.replaceAll('\\', '/')}`)
    .filter((file) => file.endsWith(ending))
    .toSorted();
}

/**
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} env
 * @returns {boolean} Whether all tests passed.
 */
export function runTap(args, env) {
  // npm has put the programs of the packages on the path.
  const { status } = spawnSync('tap', args, {
    cwd: root,
    stdio: 'inherit',
    env: { ...process.env, ...env, NODE_OPTIONS: `--import=${plainTests}` },
    shell: process.platform === 'win32',
  });
  return status === 0;
}

/**
 * Tap starts one process for each file, in the order of their names, so each process gets a numbered entry file.
 *
 * @param {TestProcess[]} processes
 * @param {RunOptions} options
 * @returns {boolean} Whether all tests passed.
 */
export function runProcesses(processes, options) {
  mkdirSync(join(root, '.tap'), { recursive: true });
  const directory = `.tap/${basename(mkdtempSync(join(root, '.tap', 'run-')))}`;
  try {
    const entries = processes.map((each, index) => writeEntry(directory, index, each));
    const failures = `${directory}/failures`;
    const passed = runTap([`--save=${failures}`, ...options.args, ...entries], options.env);
    const failed = linesOf(failures);
    const journals = entries.map(readJournal);
    printTimes(journals.flat());
    for (const [index, each] of processes.entries())
      if (failed.includes(entries[index])) printFailures(each, journals[index], options);
    return passed;
  } finally {
    rmSync(join(root, directory), { recursive: true, force: true });
  }
}

/** @type {(directory: string, index: number, testProcess: TestProcess) => string} */
function writeEntry(directory, index, { name, ...rest }) {
  const entry = `${directory}/${String(index + 1).padStart(3, '0')}-${name.replaceAll('/', '-')}.mjs`;
  const plan = JSON.stringify({ ...rest, journal: join(root, `${entry}.journal`) });
  const code = `import { run } from ${JSON.stringify(testProcess)};\nawait run(${plan});\n`;
  writeFileSync(join(root, entry), code);
  return entry;
}

/** @param {string} path */
function linesOf(path) {
  if (!existsSync(join(root, path))) return [];
  return readFileSync(join(root, path), 'utf8').split('\n').filter(Boolean);
}

/** @typedef {import('./test-process.mjs').FileRecord} FileRecord */

/**
 * The last record of each file that has started.
 *
 * @param {string} entry
 * @returns {FileRecord[]}
 */
function readJournal(entry) {
  const records = linesOf(`${entry}.journal`).map((line) => JSON.parse(line));
  return [...new Map(records.map((record) => [record.file, record])).values()];
}

/** @param {FileRecord[]} records */
function printTimes(records) {
  const listed = records.filter(({ elapsedMs = 0 }) => elapsedMs >= listedMsMin);
  for (const { file, elapsedMs } of listed.toSorted((a, b) => b.elapsedMs - a.elapsedMs))
    console.log(`# Took ${Math.round(elapsedMs / 1000)} s: ${file}`);
}

/** @type {(testProcess: TestProcess, records: FileRecord[], options: RunOptions) => void} */
function printFailures(testProcess, records, { onFailure, repeatProcess }) {
  const { name, files } = testProcess;
  const isAlone = files.length === 1;
  const failed = isAlone ? files : records.filter(({ passed }) => !passed).map(({ file }) => file);
  for (const file of failed) {
    console.log(`# Failed: ${file}`);
    onFailure(file, testProcess);
  }
  if (isAlone) return;
  const left = files.slice(records.length);
  if (failed.length === 0) console.log(`# Failed: the process '${name}', outside of its files`);
  if (left.length > 0) console.log(`# Not run, because their process ended: ${left.join(' ')}`);
  console.log(`# To repeat it in its shared process: ${repeatProcess(name)}`);
}
