// Runs the slow tests (*.slow.ts) of the given files and folders, or of all folders but test/third-party. By default, it runs
// them and the randomized tests of `npm test` at full size, with a new seed or with LOGLOG_SEED. Other options go to tap.
//
//   --quick             quick size and fixed seeds, as in the gate
//   --omit=FOLDER       excludes a folder
//   --seeded            only the tests that depend on the seed, without the replays of failed seeds
//   --record            adds the seed of each randomized test that fails to test/failed-seeds.txt
//   --resume=DIRECTORY  records each file that passes, and skips those that have passed with their current inputs
//   --retry=LIST        runs a failed real-time file once more, alone, and adds it to that list if it then passes
//   --list              prints the files and the replays of the run
import { randomInt } from 'node:crypto';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { bundleCli } from './bundle-cli.mjs';
import { lineOf, readFailedSeeds, recordFailedSeed } from './failed-seeds.mjs';
import { withoutPassed } from './passed-files.mjs';
import { ownProcess, root, runProcesses, sourceOf, testFiles } from './run-tap.mjs';
import { phasesOf, quickProcesses, replayOf, seededProcess, variablesOf } from './slow-phases.mjs';
import {
  commandWith,
  filtersTests,
  refuse,
  seedsFromVariables,
  splitArguments,
} from './test-arguments.mjs';

/** @typedef {import('./failed-seeds.mjs').SeededRun} SeededRun */
/** @typedef {import('./slow-phases.mjs').Phase} Phase */
/** @typedef {import('./slow-phases.mjs').TestProcess} TestProcess */
/** @typedef {import('./run-tap.mjs').RunResult} RunResult */

const failedSeedsFile = 'test/failed-seeds.txt';

const commandLine = process.argv.slice(2);
const { files: given, isInFolders, options: args } = splitArguments(commandLine);
const isQuick = args.includes('--quick');
const isSeededOnly = args.includes('--seeded');
const passedDirectory = valueOf('--resume');
const retriedList = valueOf('--retry');
const ownOption = /^--(quick|seeded|record|list|resume=.+|retry=.+)$/;
const tapOptions = args.filter((each) => !ownOption.test(each));
const timeoutSeconds = isQuick ? 900 : 1800;
const chosen = seedsFromVariables();

/** @type {SeededRun} */
const ownRun = {
  size: isQuick ? 'quick' : 'full',
  seed: chosen.seed ?? (isQuick ? undefined : String(randomInt(2 ** 31))),
  count: chosen.count,
};

/** @type {(option: string) => string | undefined} */
function valueOf(option) {
  if (args.includes(option) || args.includes(`${option}=`))
    refuse(`${option} needs its path in the same word: ${option}=PATH`);
  return args.find((each) => each.startsWith(`${option}=`))?.slice(option.length + 1);
}

/** @param {string} file */
function isRandom(file) {
  return readFileSync(join(root, file), 'utf8').includes("/support/seeds.js'");
}

/** @param {string} file A test that is random, or that leaves its seeds to a module in its directory. */
function dependsOnSeed(file) {
  const imports = readFileSync(join(root, file), 'utf8').matchAll(/ from '(\.\/[^']+)'/g);
  // The pattern also matches programs that a test holds as text.
  const modules = Array.from(imports, ([, path]) => join(dirname(file), path));
  return [file, ...modules.filter((path) => existsSync(join(root, path)))].some(isRandom);
}

/** @returns {TestProcess[]} */
function selectProcesses() {
  const seeded = isQuick ? [] : testFiles('.test.js').filter(isRandom);
  const slow = testFiles('.slow.js').filter((file) => !isSeededOnly || dependsOnSeed(file));
  const failedSeeds = isSeededOnly ? [] : readFailedSeeds(join(root, failedSeedsFile));
  const files = [...slow, ...seeded].filter(isInFolders);
  return [
    ...given.map(ownProcess),
    ...(isQuick && !filtersTests(tapOptions) ? quickProcesses(files) : files.map(seededProcess)),
    ...failedSeeds.filter(({ file }) => isInFolders(file)).map(replayOf),
  ];
}

/** @type {(processes: TestProcess[]) => TestProcess[]} */
function remainingOf(processes) {
  if (passedDirectory === undefined) return processes;
  const left = withoutPassed(processes, passedDirectory, ownRun, tapOptions);
  const [all, remaining] = [processes, left].map((list) => list.flatMap(namesOf).length);
  if (remaining < all)
    console.log(
      `# Already passed: ${all - remaining} of ${all} files; to repeat them, delete ${passedDirectory}`,
    );
  return left;
}

/** @type {(run: SeededRun, words: string[]) => string} */
function commandOf(seeds, words) {
  return commandWith(seeds, ['npm run test:slow --', ...words]);
}

/** @type {(file: string, run: SeededRun) => string} */
function repeatFile(file, run) {
  return commandOf(run, [...(run.size === 'quick' ? ['--quick'] : []), sourceOf(file)]);
}

/** @param {string} file A test that failed with the seed of this run. */
function reportSeed(file) {
  if (ownRun.seed === undefined || !dependsOnSeed(file)) return;
  const failed = { ...ownRun, file };
  if (args.includes('--record')) recordFailedSeed(join(root, failedSeedsFile), failed);
  console.log(`# To repeat it in every run, ${failedSeedsFile} needs: ${lineOf(failed)}`);
}

/** @type {(processes: TestProcess[], jobs: number, env: NodeJS.ProcessEnv) => Promise<RunResult>} */
function runTests(processes, jobs, env) {
  return runProcesses(processes, {
    args: [`--jobs=${jobs}`, `--timeout=${timeoutSeconds}`, ...tapOptions],
    env,
    onFailure(file, { replayed }) {
      console.log(`# To repeat it: ${repeatFile(file, replayed ?? ownRun)}`);
      if (replayed === undefined) reportSeed(file);
    },
    repeatProcess: (folder) => commandOf(ownRun, ['--quick', `test/${folder}`]),
  });
}

/**
 * A real-time file has its own process. A second attempt could hide a race that loses data, so a verdict is final.
 *
 * @type {(failure: RunResult['failures'][number], env: NodeJS.ProcessEnv) => Promise<boolean>}
 */
async function passesOnRetry({ testProcess, records: [record] }, env) {
  if (record === undefined) return false;
  const source = sourceOf(record.file);
  if (record.hasVerdict) {
    console.log(`# Not retried, because a wrong value may be a verdict on the data: ${source}`);
    return false;
  }
  console.log(`# Running once more, alone: ${source}`);
  if (!(await runTests([testProcess], 1, env)).passed) return false;
  const [failure] = (record.failure ?? 'its process failed or timed out').split('\n');
  const line = `${repeatFile(record.file, testProcess.replayed ?? ownRun)}  # ${failure}`;
  console.log(`# Passed on retry: ${line}`);
  appendFileSync(resolve(root, retriedList), `${line}\n`);
  return true;
}

/** @type {(phase: Phase, env: NodeJS.ProcessEnv) => Promise<boolean>} */
async function runPhase({ name, jobs, processes }, env) {
  console.log(`# Phase: ${name}, ${jobs} at a time`);
  const { passed, failures } = await runTests(processes, jobs, env);
  if (retriedList === undefined || name === 'simulations' || failures.length === 0) return passed;
  const results = [];
  for (const failure of failures) results.push(await passesOnRetry(failure, env));
  return results.every(Boolean);
}

/** @param {Phase[]} phases */
async function run(phases) {
  console.log(`# To repeat this run: ${commandOf(ownRun, commandLine)}`);
  // Each run has its own directory, so no fixture (test/support/fixtures.ts) is ever stale.
  const directory = mkdtempSync(join(tmpdir(), 'loglog-fixtures-'));
  try {
    const env = {
      ...variablesOf(ownRun),
      SHARED_FIXTURES: directory,
      NODE_COMPILE_CACHE: join(directory, 'compile-cache'),
      TEST_PROGRAM: isQuick ? await bundleCli(join(directory, 'cli')) : undefined,
    };
    const results = [];
    for (const phase of phases) results.push(await runPhase(phase, env));
    return results.every(Boolean);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** @param {TestProcess} testProcess */
function namesOf({ name, files, replayed }) {
  return replayed === undefined ? files.map((file) => ownProcess(file).name) : [name];
}

const selected = selectProcesses();
if (selected.length === 0)
  refuse("no *.slow.ts file is selected; use 'npm test' for *.test.ts files");
const phases = phasesOf(remainingOf(selected));
if (args.includes('--list'))
  console.log(phases.flatMap(({ processes }) => processes.flatMap(namesOf)).join('\n'));
else if (phases.length > 0) process.exitCode = (await run(phases)) ? 0 : 1;
