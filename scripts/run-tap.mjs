// Starts tap on processes that it runs in a given order.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
} from 'node:fs';
import { openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { summarizer } from './tap-summary.mjs';
import { readJournal } from './test-journal.mjs';

export const root = dirname(dirname(fileURLToPath(import.meta.url)));
const plainTests = new URL('plain-tests.mjs', import.meta.url).href;
const testProcess = new URL('test-process.mjs', import.meta.url).href;

/** A run lists the files of shared processes that take at least this long, and so should be slow tests. */
const listedMsMin = 20_000;

/** How much of the tests' standard error a failed run shows. */
const errorLinesMax = 100;

/**
 * @typedef {object} TestProcess
 * @property {string} name
 * @property {string[]} files
 * @property {'whole' | 'seeded'} [shared] Runs the files as subtests: all their tests, or those that use a seed. Without
 *   it, the only file runs as the main program.
 * @property {Record<string, string>} [env] An empty value removes a variable.
 * @property {boolean} [collectsRarely] Trades memory for speed.
 * @property {Record<string, import('./passed-files.mjs').PassRecord>} [passRecords] What to write when a file has passed.
 */

/** @typedef {import('./test-journal.mjs').FileRecord} FileRecord */

/**
 * @typedef {object} RunResult
 * @property {boolean} passed
 * @property {{ testProcess: TestProcess, records: FileRecord[] }[]} failures The processes that failed. There are none if
 *   the run was interrupted.
 */

/**
 * @typedef {object} RunOptions
 * @property {string[]} args For tap.
 * @property {NodeJS.ProcessEnv} env
 * @property {(file: string, testProcess: TestProcess) => void} onFailure Prints how to repeat a file.
 * @property {(name: string) => string} [repeatProcess] The command that repeats a process of several files.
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

/** @param {string} file */
export function sourceOf(file) {
  return file.replace(/^dist\/(.*)\.js$/, '$1.ts');
}

/** @type {(file: string) => TestProcess} */
export function ownProcess(file) {
  return { name: file.replace(/^dist\/test\/|\.m?js$/g, ''), files: [file] };
}

/**
 * A contributor's LOGLOG_CLUSTER would make `open` use that cluster. A filter of tap would skip tests unnoticed, and a proxy
 * cannot reach the loopback servers.
 */
function inheritedVariables() {
  const harmful = /^(LOGLOG_|TAP_(GREP|ONLY|INVERT)$|NODE_USE_ENV_PROXY$|TEST_REPORT$)/;
  const kept = Object.entries(process.env).filter(([name]) => !harmful.test(name));
  // In a container, every node would warn that its temporary directory is not on a volume; see common/disposable-data.ts.
  return { ...Object.fromEntries(kept), _LOGLOG_DISPOSABLE: 'true' };
}

/**
 * Whether tap prints directly to the terminal, instead of through the summary.
 *
 * @param {string[]} args
 */
function printsDirectly(args) {
  return args.some((each) => /^(-R|--reporter|-h$|--help$)/.test(each));
}

const interruptionGraceMs = 1000;

/** The signal that has ended a run of tap. No later phase starts after one. */
let interruption;

/**
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} env
 * @param {string} [errorFile] Receives standard error. With it, the output is summarized.
 * @returns {Promise<boolean>} Whether it succeeded.
 */
async function runTap(args, env, errorFile) {
  if (interruption !== undefined) return false;
  const errors = errorFile === undefined ? undefined : openSync(join(root, errorFile), 'w');
  // npm has put the programs of the packages on the path.
  const tap = spawn('tap', args, {
    cwd: root,
    stdio: errors === undefined ? 'inherit' : ['ignore', 'pipe', errors],
    env: { ...inheritedVariables(), ...env },
    shell: process.platform === 'win32',
  });
  if (errors !== undefined) {
    closeSync(errors);
    createInterface(tap.stdout).on('line', summarizer(console.log));
  }
  // This process outlives tap, so that it can remove its files.
  const forward = (signal) => {
    interruption = signal;
    tap.kill(signal);
    // Tap restores the terminal, but then waits for its tests, which end only when it has.
    setTimeout(() => tap.kill('SIGKILL'), interruptionGraceMs).unref();
  };
  process.on('SIGINT', forward).on('SIGTERM', forward);
  const [status] = await once(tap, 'close');
  process.off('SIGINT', forward).off('SIGTERM', forward);
  return status === 0 && interruption === undefined;
}

/** Tap would notice a change of its plugins only after it has loaded the old ones. Building takes longer than most tests. */
async function buildTap() {
  const settings = readFileSync(join(root, '.taprc'), 'utf8');
  const stamp = join(root, 'node_modules', '@tapjs', 'test', '.built-for');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === settings) return true;
  if (!(await runTap(['build'], {}))) return false;
  writeFileSync(stamp, settings);
  return true;
}

/**
 * Tap starts one process for each file, in the order of their names, so each process gets a numbered entry file.
 *
 * @param {TestProcess[]} processes
 * @param {RunOptions} options
 * @returns {Promise<RunResult>}
 */
export async function runProcesses(processes, options) {
  if (!(await buildTap())) return { passed: false, failures: [] };
  mkdirSync(join(root, '.tap'), { recursive: true });
  const directory = `.tap/${basename(mkdtempSync(join(root, '.tap', 'run-')))}`;
  try {
    const entries = processes.map((each, index) => writeEntry(directory, index, each));
    const failures = `${directory}/failures`;
    // Tap starts each file when its `stat` has completed, which only one pool thread does in order. The tests have the usual pool.
    const env = { ...options.env, NODE_OPTIONS: `--import=${plainTests}`, UV_THREADPOOL_SIZE: '1' };
    const args = [
      `--save=${failures}`,
      '--test-env=UV_THREADPOOL_SIZE',
      ...options.args,
      ...entries,
    ];
    const errorFile = `${directory}/errors`;
    const passed = printsDirectly(options.args)
      ? await runTap(args, env)
      : await runTap(['--reporter=tap', ...args], env, errorFile);
    if (interruption !== undefined) return { passed: false, failures: [] };
    const failed = linesOf(failures);
    const journals = entries.map((entry) => readJournal(join(root, `${entry}.journal`)));
    reportFiles(processes, journals);
    printTimes(journals.filter((records) => records.length > 1).flat());
    const errors = passed ? [] : linesOf(errorFile).slice(-errorLinesMax);
    if (errors.length > 0)
      console.error(
        ['# Standard error of all tests, including those that passed:', ...errors].join('\n'),
      );
    const failedProcesses = processes
      .map((testProcess, index) => ({ testProcess, records: journals[index] }))
      .filter((_, index) => failed.includes(entries[index]));
    for (const { testProcess, records } of failedProcesses)
      settleFailure(testProcess, records, options);
    return { passed, failures: failedProcesses };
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

/**
 * Appends a line for each file to TEST_REPORT, from which `.ci/run` builds its summary.
 *
 * @type {(processes: TestProcess[], journals: FileRecord[][]) => void}
 */
function reportFiles(processes, journals) {
  const path = process.env.TEST_REPORT;
  if (!path) return;
  const lines = processes.flatMap(({ replayed }, index) =>
    journals[index].map(({ file, elapsedMs, passed, lacksTool }) => {
      const notes = [
        replayed && `seed ${replayed.seed}`,
        !passed && (elapsedMs === undefined ? 'did not end' : 'failed'),
        lacksTool && 'lacks a tool',
      ];
      const seconds = elapsedMs === undefined ? '?' : (elapsedMs / 1000).toFixed(1);
      return `${seconds.padStart(7)} s  ${[sourceOf(file), ...notes.filter(Boolean)].join(', ')}\n`;
    }),
  );
  appendFileSync(path, lines.join(''));
}

/** @param {FileRecord[]} records */
function printTimes(records) {
  const listed = records.filter(({ elapsedMs = 0 }) => elapsedMs >= listedMsMin);
  for (const { file, elapsedMs } of listed.toSorted((a, b) => b.elapsedMs - a.elapsedMs))
    console.log(`# Took ${Math.round(elapsedMs / 1000)} s: ${sourceOf(file)}`);
}

/**
 * Prints the files of a failed process, and withdraws the passes that it should not have recorded.
 *
 * @type {(testProcess: TestProcess, records: FileRecord[], options: RunOptions) => void}
 */
function settleFailure(testProcess, records, { onFailure, repeatProcess }) {
  const { name, files, passRecords } = testProcess;
  const isAlone = files.length === 1;
  const failed = isAlone ? files : records.filter(({ passed }) => !passed).map(({ file }) => file);
  if (passRecords !== undefined)
    for (const file of failed.length > 0 ? failed : files)
      rmSync(passRecords[file].path, { force: true });
  for (const file of failed) {
    console.log(`# Failed: ${sourceOf(file)}`);
    onFailure(file, testProcess);
  }
  if (isAlone) return;
  const left = files.slice(records.length).map(sourceOf);
  if (failed.length === 0) console.log(`# Failed: the process '${name}', outside of its files`);
  if (left.length > 0) console.log(`# Not run, because their process ended: ${left.join(' ')}`);
  console.log(`# To repeat it in its shared process: ${repeatProcess(name)}`);
}
