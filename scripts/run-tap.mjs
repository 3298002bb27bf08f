// Starts tap on processes that it runs in a given order.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, existsSync, mkdirSync, mkdtempSync, readdirSync } from 'node:fs';
import { openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, getPriority, setPriority } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { summarizer } from './tap-summary.mjs';

export const root = dirname(dirname(fileURLToPath(import.meta.url)));
const plainTests = new URL('plain-tests.mjs', import.meta.url).href;
const testProcess = new URL('test-process.mjs', import.meta.url).href;

/** The summary lists the files of shared processes that take at least this long, and so should be slow tests. */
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
 */

/**
 * @typedef {object} RunOptions
 * @property {string[]} args For tap.
 * @property {NodeJS.ProcessEnv} env
 * @property {(file: string, testProcess: TestProcess) => void} onFailure Prints how to repeat a file.
 * @property {boolean} [isBackground] Gives the processes a low CPU priority.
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
  const harmful = /^(LOGLOG_|TAP_(GREP|ONLY|INVERT)$|NODE_USE_ENV_PROXY$)/;
  const kept = Object.entries(process.env).filter(([name]) => !harmful.test(name));
  // In a container, every node would warn that its temporary directory is not on a volume; see common/disposable-data.ts.
  return { ...Object.fromEntries(kept), _LOGLOG_DISPOSABLE: 'true' };
}

/** About a tenth of the CPU share of this process. The lowest priority would starve on a host with other work. */
function backgroundPriority() {
  const { PRIORITY_BELOW_NORMAL, PRIORITY_LOW } = constants.priority;
  return Math.min(getPriority() + PRIORITY_BELOW_NORMAL, PRIORITY_LOW);
}

/**
 * Whether tap prints directly to the terminal, instead of through the summary.
 *
 * @param {string[]} args
 */
export function printsDirectly(args) {
  return args.some((each) => /^(-R|--reporter|-h$|--help$)/.test(each));
}

const interruptionGraceMs = 1000;

/** The signal that has ended a run of tap. No later phase starts after one. */
let interruption;

/**
 * @param {string[]} args
 * @param {NodeJS.ProcessEnv} env
 * @param {string} [errorFile] Receives standard error. With it, the output is summarized.
 * @param {boolean} [isBackground]
 * @returns {Promise<boolean>} Whether it succeeded.
 */
async function runTap(args, env, errorFile, isBackground = false) {
  if (interruption !== undefined) return false;
  const errors = errorFile === undefined ? undefined : openSync(join(root, errorFile), 'w');
  // npm has put the programs of the packages on the path.
  const tap = spawn('tap', args, {
    cwd: root,
    stdio: errors === undefined ? 'inherit' : ['ignore', 'pipe', errors],
    env: { ...inheritedVariables(), ...env },
    shell: process.platform === 'win32',
  });
  if (isBackground && tap.pid !== undefined) setPriority(tap.pid, backgroundPriority());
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

/** @type {Promise<boolean> | undefined} Concurrent phases share one build. */
let building;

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
 * @returns {Promise<boolean>} Whether all tests passed.
 */
export async function runProcesses(processes, options) {
  if (!(await (building ??= buildTap()))) return false;
  mkdirSync(join(root, '.tap'), { recursive: true });
  const directory = `.tap/${basename(mkdtempSync(join(root, '.tap', 'run-')))}`;
  try {
    const entries = processes.map((each, index) => writeEntry(directory, index, each));
    const failures = `${directory}/failures`;
    const env = { ...options.env, NODE_OPTIONS: `--import=${plainTests}` };
    const args = [`--save=${failures}`, ...options.args, ...entries];
    const errorFile = `${directory}/errors`;
    const passed = printsDirectly(options.args)
      ? await runTap(args, env)
      : await runTap(['--reporter=tap', ...args], env, errorFile, options.isBackground);
    if (interruption !== undefined) return false;
    const failed = linesOf(failures);
    const journals = entries.map(readJournal);
    printTimes(journals.filter((records) => records.length > 1).flat());
    const errors = passed ? [] : linesOf(errorFile).slice(-errorLinesMax);
    if (errors.length > 0)
      console.error(
        ['# Standard error of all tests, including those that passed:', ...errors].join('\n'),
      );
    for (const [index, each] of processes.entries()) {
      if (failed.includes(entries[index])) printFailures(each, journals[index], options);
    }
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
    console.log(`# Took ${Math.round(elapsedMs / 1000)} s: ${sourceOf(file)}`);
}

/** @type {(testProcess: TestProcess, records: FileRecord[], options: RunOptions) => void} */
function printFailures(testProcess, records, { onFailure, repeatProcess }) {
  const { name, files } = testProcess;
  const isAlone = files.length === 1;
  const failed = isAlone ? files : records.filter(({ passed }) => !passed).map(({ file }) => file);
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
