// Runs the slow tests (*.slow.ts). Without options, it runs them and the randomized tests of `npm test` at full size, with
// a new seed or with LOGLOG_SEED. Files as arguments run alone. Other options go to tap.
//
//   --quick            the gate: quick size, fixed seeds, and only the stale host tests; refuses if they take too long
//   --hosts            only the stale host tests, or those that are given, and records their passes (host-passes.mjs)
//   --explore=SECONDS  only randomized tests, at quick size and with a new seed; none starts after that time
//   --record           adds the seed of each randomized test that fails to test/failed-seeds.txt
//   --group=NAME       only this process of the run (slow-phases.mjs)
//   --list             prints the files of the run
import { randomInt } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { bundleCli } from './bundle-cli.mjs';
import { lineOf, readFailedSeeds, recordFailedSeed } from './failed-seeds.mjs';
import { digestsOf, excessOf, passesFile, recordPass, staleTests } from './host-passes.mjs';
import { hostOf } from './host-tests.mjs';
import { ownProcess, root, runProcesses, testFiles } from './run-tap.mjs';
import { explorationOf, phasesOf, variablesOf } from './slow-phases.mjs';
import { commandWith, refuse, seedsFromVariables, splitArguments } from './test-arguments.mjs';

/** @typedef {import('./failed-seeds.mjs').SeededRun} SeededRun */
/** @typedef {import('./slow-phases.mjs').Phase} Phase */

const failedSeedsFile = 'test/failed-seeds.txt';

const commandLine = process.argv.slice(2);
const exploreMs = parseExplore(commandLine.find((each) => each.startsWith('--explore')));
const { files: given, options: args } = splitArguments(commandLine, '.slow.js');
const selection = args.filter((each) => /^--(quick$|hosts$|explore)/.test(each));
const isOwn = (each) => selection.includes(each) || /^--(record$|group=|list$)/.test(each);
const tapOptions = [
  `--timeout=${args.includes('--quick') ? 900 : 1800}`,
  ...args.filter((each) => !isOwn(each)),
];
const group = args.find((each) => each.startsWith('--group='))?.slice('--group='.length);
const isGate = args.includes('--quick') && exploreMs === undefined;
const recordsHosts = args.includes('--hosts');
const chosen = seedsFromVariables();

/** @type {SeededRun} */
const ownRun = {
  size: isGate || exploreMs !== undefined ? 'quick' : 'full',
  seed: chosen.seed ?? (isGate ? undefined : String(randomInt(2 ** 31))),
  count: chosen.count,
};

/** @param {string | undefined} option */
function parseExplore(option) {
  if (option === undefined) return undefined;
  const seconds = /^--explore=([1-9]\d{0,5})$/.exec(option)?.[1];
  if (seconds !== undefined) return 1000 * Number(seconds);
  return refuse(`--explore=SECONDS needs a positive whole number, got '${option}'`);
}

/** @param {string} file */
function isRandom(file) {
  return readFileSync(join(root, file), 'utf8').includes("/support/seeds.js'");
}

/** @param {string} file A test that is random, or that leaves its seeds to a module in its directory. */
function dependsOnSeed(file) {
  const imports = readFileSync(join(root, file), 'utf8').matchAll(/ from '(\.\/[^']+)'/g);
  return [file, ...Array.from(imports, ([, path]) => join(dirname(file), path))].some(isRandom);
}

function selectFiles() {
  if (given.length > 0) return given;
  const slow = testFiles('.slow.js');
  if (recordsHosts || isGate) {
    const stale = staleTests(root);
    const excess = recordsHosts || group !== undefined ? undefined : excessOf(stale);
    if (excess !== undefined) refuse(excess);
    const isStale = (file) => stale.some(({ name }) => name === hostOf(file));
    return slow.filter((file) => (hostOf(file) === undefined ? !recordsHosts : isStale(file)));
  }
  const all = [...slow, ...testFiles('.test.js').filter(isRandom)];
  return exploreMs === undefined ? all : all.filter(isRandom);
}

/** @type {(files: string[]) => Phase[]} */
function selectPhases(files) {
  if (given.length > 0) return [{ name: 'files', jobs: 3, processes: files.map(ownProcess) }];
  if (exploreMs !== undefined) return [explorationOf(files, Number(ownRun.seed), exploreMs)];
  return phasesOf(files, recordsHosts ? [] : readFailedSeeds(join(root, failedSeedsFile)));
}

/** @type {(run: SeededRun, words: string[]) => string} */
function commandOf(seeds, words) {
  return commandWith(seeds, ['npm run test:slow --', ...words]);
}

/** @type {(file: string, run: SeededRun) => string} */
function repeatFile(file, run) {
  return commandOf(run, run.size === 'quick' ? ['--quick', file] : [file]);
}

/** @param {string} file A test that failed with the seed of this run. */
function reportSeed(file) {
  if (ownRun.seed === undefined || !dependsOnSeed(file)) return;
  const failed = { ...ownRun, file };
  if (args.includes('--record')) recordFailedSeed(join(root, failedSeedsFile), failed);
  console.log(`# To repeat it in every run, ${failedSeedsFile} needs: ${lineOf(failed)}`);
}

/** As in `.ci/run`, a test may be skipped for lack of a privilege or a kernel feature, but not of a program. */
const incompleteSkip = /is not installed|cannot be reached|filter:/;

/**
 * Returns false if the pass of a host test cannot be recorded.
 *
 * @type {(record: import('./test-process.mjs').FileRecord, digests: Map<string, string>) => boolean}
 */
function recordHost({ file, elapsedMs, passed, skips }, digests) {
  const name = hostOf(file);
  if (name === undefined) return true;
  const pass = { digest: digests.get(name), seconds: Math.ceil(elapsedMs / 1000) };
  const obstacle = passed
    ? (skips.find((skip) => incompleteSkip.test(skip))?.trim() ?? recordPass(root, name, pass))
    : 'it did not run to its end';
  if (obstacle === undefined) console.log(`# Recorded in ${passesFile}: ${name}`);
  else console.log(`# Failed to record ${name}: ${obstacle}`);
  return obstacle === undefined;
}

/** @type {(phases: Phase[], env: NodeJS.ProcessEnv) => Promise<boolean>} */
async function runPhases(phases, env) {
  const results = [];
  const digests = recordsHosts ? digestsOf(root) : undefined;
  for (const { name, jobs, processes } of phases) {
    const selected = processes.filter((each) => group === undefined || each.name === group);
    if (selected.length === 0) continue;
    console.log(`# Phase: ${name}, ${jobs} at a time`);
    const passed = await runProcesses(selected, {
      args: [`--jobs=${jobs}`, ...tapOptions],
      env,
      onFailure(file, { replayed }) {
        console.log(`# To repeat it: ${repeatFile(file, replayed ?? ownRun)}`);
        if (replayed === undefined) reportSeed(file);
      },
      onPass: digests && ((record) => void results.push(recordHost(record, digests))),
      repeatProcess: (each) => commandOf(ownRun, [...selection, `--group=${each}`]),
    });
    results.push(passed);
  }
  if (results.length === 0) console.error(`--group=${group} names no process of this run`);
  return results.length > 0 && results.every(Boolean);
}

/** @param {string[]} files */
async function run(files) {
  const words = [...selection, ...(group === undefined ? given : [`--group=${group}`])];
  console.log(`# To repeat this run: ${commandOf(ownRun, words)}`);
  if (isGate && !recordsHosts && given.length === 0) {
    const omitted = testFiles('.slow.js').filter((file) => !files.includes(file));
    for (const file of omitted)
      console.log(`# Not selected, because it has passed on this tree: ${file}`);
  }
  // Each run has its own directory, so no fixture (test/support/fixtures.ts) is ever stale.
  const directory = mkdtempSync(join(tmpdir(), 'loglog-fixtures-'));
  try {
    const env = {
      ...variablesOf(ownRun),
      SHARED_FIXTURES: directory,
      NODE_COMPILE_CACHE: join(directory, 'compile-cache'),
      TEST_PROGRAM: isGate ? await bundleCli(join(directory, 'cli')) : undefined,
    };
    return await runPhases(selectPhases(files), env);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

const runFiles = selectFiles();
if (args.includes('--list')) console.log(runFiles.join('\n'));
else if (recordsHosts && runFiles.length === 0)
  console.log('# Every host test has passed on this tree');
else process.exitCode = (await run(runFiles)) ? 0 : 1;
