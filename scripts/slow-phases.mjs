// How the slow tests run, which their folder decides. Simulations use a core each, and would starve the clusters that run in
// real time, so they run before those.
import { dirname } from 'node:path/posix';
import { aloneEntryOf, matches } from './fast-groups.mjs';
import { ownProcess } from './run-tap.mjs';

/** These start first, so that no long file is left to run alone. An entry is the beginning of a path below test/. */
const longestFirst = [
  'simulation/streams/',
  'simulation/liveness/',
  'simulation/cli/',
  'simulation/cluster/',
  'simulation/space/',
  'simulation/disasters/',
  'simulation/model/',
  'simulation/operator/',
  'project/package.',
  'compat/',
  'streams/conformance.',
  'manual/',
  'records/',
  'embed/',
  'cli/',
  'streams/',
  'console/',
  'project/',
];

/** @typedef {import('./failed-seeds.mjs').FailedSeed} FailedSeed */
/** @typedef {import('./run-tap.mjs').TestProcess & { replayed?: FailedSeed }} TestProcess */
/** @typedef {{ name: string, jobs: number, processes: TestProcess[] }} Phase */

/**
 * How many processes of each phase run at a time. Real clusters often wait, but a system test keeps five or more processes
 * busy, and PM2 needs both cores. With more, a call can miss its deadline for lack of CPU time alone.
 */
const jobsByPhase = { simulations: 2, 'system tests': 2, 'real processes': 3, PM2: 1 };

/** @param {string} file */
const isFast = (file) => file.endsWith('.test.js');

/** @type {(file: string) => keyof typeof jobsByPhase} */
function phaseOf(file) {
  if (isFast(file) || matches(file, 'simulation/')) return 'simulations';
  if (file.includes('/pm2/')) return 'PM2';
  return matches(file, 'system/') ? 'system tests' : 'real processes';
}

/** @param {TestProcess} testProcess */
function rankOf({ files: [file] }) {
  const index = longestFirst.findIndex((entry) => matches(file, entry));
  return index < 0 ? longestFirst.length : index;
}

/**
 * The variables that test/support/seeds.ts and sizes.ts read.
 *
 * @param {import('./failed-seeds.mjs').SeededRun} run
 */
export function variablesOf({ size, seed, count }) {
  return { TEST_SIZE: size, TEST_SEED: seed, TEST_SEEDS: count };
}

/**
 * Of a file that `npm test` runs, only the tests that use a seed are repeated.
 *
 * @type {(file: string) => TestProcess}
 */
export function seededProcess(file) {
  return { ...ownProcess(file), ...(isFast(file) && { shared: 'seeded' }) };
}

/**
 * At quick size, loading and warming up the product takes as long as a typical simulation, so the simulations of a folder
 * share a process, which is named after the folder.
 *
 * @type {(files: string[]) => TestProcess[]}
 */
export function quickProcesses(files) {
  const simulations = files.filter(
    (file) => phaseOf(file) === 'simulations' && aloneEntryOf(file) === undefined,
  );
  const shared = Array.from(new Set(simulations.map(dirname)), (folder) => ({
    name: ownProcess(folder).name,
    files: simulations.filter((file) => dirname(file) === folder),
    shared: /** @type {const} */ ('whole'),
  }));
  return [...shared, ...files.filter((file) => !simulations.includes(file)).map(ownProcess)];
}

/** @type {(failed: FailedSeed) => TestProcess} */
export function replayOf(failed) {
  const { file, seed, size, count = '' } = failed;
  return {
    ...seededProcess(file),
    name: `${ownProcess(file).name}-seed-${seed}-${size}${count}`,
    // An empty value removes the variable of the run.
    env: variablesOf({ seed, size, count }),
    replayed: failed,
  };
}

/** @type {(processes: TestProcess[]) => Phase[]} */
export function phasesOf(processes) {
  const ordered = processes.toSorted((a, b) => rankOf(a) - rankOf(b));
  const phases = Object.entries(jobsByPhase).map(([name, jobs]) => ({
    name,
    jobs,
    processes: ordered
      .filter(({ files: [file] }) => phaseOf(file) === name)
      .map((each) => ({ ...each, collectsRarely: name === 'simulations' })),
  }));
  return phases.filter((phase) => phase.processes.length > 0);
}
