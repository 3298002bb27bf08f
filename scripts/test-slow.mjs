// Runs the slow tests (*.slow.ts) of the given files and folders, or of all folders but test/third-party. By default, it runs
// them and the randomized tests of `npm test` at full size, with a new seed or with LOGLOG_SEED. Other options go to tap.
//
//   --quick        quick size and fixed seeds, as in the gate
//   --omit=FOLDER  excludes a folder
//   --seeded       only the tests that depend on the seed, without the replays of failed seeds
//   --record       adds the seed of each randomized test that fails to test/failed-seeds.txt
//   --list         prints the files and the replays of the run
import { randomInt } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { bundleCli } from './bundle-cli.mjs';
import { lineOf, readFailedSeeds, recordFailedSeed } from './failed-seeds.mjs';
import { ownProcess, printsDirectly, root, runProcesses, sourceOf, testFiles } from './run-tap.mjs';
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

const failedSeedsFile = 'test/failed-seeds.txt';

const commandLine = process.argv.slice(2);
const { files: given, isInFolders, options: args } = splitArguments(commandLine);
const isQuick = args.includes('--quick');
const isSeededOnly = args.includes('--seeded');
const ownOptions = ['--quick', '--seeded', '--record', '--list'];
const tapOptions = args.filter((each) => !ownOptions.includes(each));
const timeoutSeconds = isQuick ? 900 : 1800;
/** A file in the background may get little CPU time until the other phase has ended. */
const backgroundTimeoutSeconds = 2700;
const chosen = seedsFromVariables();

/** @type {SeededRun} */
const ownRun = {
  size: isQuick ? 'quick' : 'full',
  seed: chosen.seed ?? (isQuick ? undefined : String(randomInt(2 ** 31))),
  count: chosen.count,
};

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

/** @returns {Phase[]} */
function selectPhases() {
  const seeded = isQuick ? [] : testFiles('.test.js').filter(isRandom);
  const slow = testFiles('.slow.js').filter((file) => !isSeededOnly || dependsOnSeed(file));
  const failedSeeds = isSeededOnly ? [] : readFailedSeeds(join(root, failedSeedsFile));
  // The gate omits a folder that the coverage runs, but the coverage replays no seeds.
  const named = splitArguments(commandLine.filter((each) => !each.startsWith('--omit=')));
  const files = [...slow, ...seeded].filter(isInFolders);
  return phasesOf([
    ...given.map(ownProcess),
    ...(isQuick && !filtersTests(tapOptions) ? quickProcesses(files) : files.map(seededProcess)),
    ...failedSeeds.filter(({ file }) => named.isInFolders(file)).map(replayOf),
  ]);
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

/** @type {(phase: Phase, env: NodeJS.ProcessEnv, isBackground?: boolean) => Promise<boolean>} */
function runPhase({ name, jobs, processes }, env, isBackground = false) {
  console.log(`# Phase: ${name}, ${jobs} at a time${isBackground ? ', in the background' : ''}`);
  const timeout = isBackground ? backgroundTimeoutSeconds : timeoutSeconds;
  return runProcesses(processes, {
    args: [`--jobs=${jobs}`, `--timeout=${timeout}`, ...tapOptions],
    env,
    isBackground,
    onFailure(file, { replayed }) {
      console.log(`# To repeat it: ${repeatFile(file, replayed ?? ownRun)}`);
      if (replayed === undefined) reportSeed(file);
    },
    repeatProcess: (folder) => commandOf(ownRun, ['--quick', `test/${folder}`]),
  });
}

/**
 * At quick size, real processes wait much of the time, and the simulations use the cores meanwhile.
 *
 * @type {(phases: Phase[], env: NodeJS.ProcessEnv) => Promise<boolean>}
 */
async function runPhases(phases, env) {
  const [first, ...later] = phases;
  const overlaps =
    isQuick && first.name === 'simulations' && later.length > 0 && !printsDirectly(tapOptions);
  const results = overlaps ? [runPhase(first, env, true)] : [];
  for (const phase of overlaps ? later : phases) {
    if (phase.name === 'PM2') await Promise.all(results);
    results.push(Promise.resolve(await runPhase(phase, env)));
  }
  return (await Promise.all(results)).every(Boolean);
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
    return await runPhases(phases, env);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** @param {import('./slow-phases.mjs').TestProcess} testProcess */
function namesOf({ name, files, replayed }) {
  return replayed === undefined ? files.map((file) => ownProcess(file).name) : [name];
}

const selected = selectPhases();
if (selected.length === 0)
  refuse("no *.slow.ts file is selected; use 'npm test' for *.test.ts files");
if (args.includes('--list'))
  console.log(selected.flatMap(({ processes }) => processes.flatMap(namesOf)).join('\n'));
else process.exitCode = (await run(selected)) ? 0 : 1;
