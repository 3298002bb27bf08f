// The order of the slow tests. Simulations use a core each, and would starve the clusters that run in real time, so the
// two kinds never run together. An entry is the beginning of a path below test/.
import { createHash } from 'node:crypto';
import { groupFiles, matches } from './fast-groups.mjs';
import { ownProcess } from './run-tap.mjs';

/** The files that run in virtual time, or only compute. Longest first. */
const simulations = [
  'sim/sim.',
  'space/months.',
  'disasters/',
  'space/full-disk.',
  'model/',
  'operator/',
  'logs/simulation.',
  'streams/groups-simulation.',
  'streams/shards-simulation.',
  'streams/simulation.',
  'streams/tiering-simulation.',
  'log/log-crash.',
  'raft/',
  'repair/',
  'replica/trim-crash.',
  'archive/restore-crash.',
  'cli/backup-simulation.',
  'checker/million.',
  'space/',
  'archive/restore-points.',
  'jobs/simulation.',
  'jobs/key-expiry.',
  'order/',
  'replica/',
  'sim/',
  'archive/stream-expiry.',
  'archive/policy.',
  'client/giving-up.',
  'log/segment-memory.',
  'checker/',
];

/** The longest of the other files, which start first. */
const longInRealTime = [
  'project/package.',
  'project/oldest-npm.',
  'project/newest-npm.',
  'compat/',
  'careless/',
  'streams/conformance.',
  'streams/deployments.',
  'hosts/',
  'rehearsal/',
  'runbooks/',
  'nemesis/',
  'linearizability/',
  'soak/',
  'fuzz/',
  'interop/',
  'examples/',
  'jobs/',
  'embed/',
  'directory/',
  'deploy/',
  'project/',
  'cli/',
  'api/abandoned-calls.',
  'streams/',
  'socket-io/',
  'console/',
  'archive/',
  'node/killed.',
  'node/upgrade.',
];

/** These run more processes than two cores can serve beside other tests. */
const alone = ['hosts/oldest-node.', 'hosts/pm2.', 'hosts/pm2-redis.', 'hosts/pm2-stores.'];

/** Exploration omits these: one seed takes too long or hardly matters, or they check totals that a few seeds may miss. */
const unexplored = [
  'identity/founding.',
  'jobs/state.',
  'log/log-crash.',
  'machine/simulate.',
  'model/',
  'operator/',
  'sim/blackouts.',
  'sim/flips.',
  'space/months.',
  'streams/groups-simulation.',
  'streams/tiering-simulation.',
];

/** @typedef {import('./failed-seeds.mjs').FailedSeed} FailedSeed */
/** @typedef {import('./run-tap.mjs').TestProcess & { replayed?: FailedSeed }} TestProcess */
/** @typedef {{ name: string, jobs: number, processes: TestProcess[] }} Phase */

/** @type {(entries: string[], file: string) => boolean} */
const isIn = (entries, file) => entries.some((entry) => matches(file, entry));

/**
 * One process for each file, in the order of the entries. Other files come last.
 *
 * @type {(files: string[], entries: string[]) => TestProcess[]}
 */
function inOrder(files, entries) {
  const rankOf = (file) => [...entries, ''].findIndex((entry) => matches(file, entry));
  return files.toSorted((a, b) => rankOf(a) - rankOf(b)).map(ownProcess);
}

/** @param {string} file */
const isSlow = (file) => file.endsWith('.slow.js');

/** @param {string} file */
const isSimulated = (file) => !isSlow(file) || isIn(simulations, file);

/**
 * The variables that test/support/seeds.ts and sizes.ts read.
 *
 * @param {import('./failed-seeds.mjs').SeededRun} run
 */
export function variablesOf({ size, seed, count }) {
  return { TEST_SIZE: size, TEST_SEED: seed, TEST_SEEDS: count };
}

/** @type {(failed: FailedSeed) => TestProcess} */
function replayOf(failed) {
  const { file, seed, size, count = '' } = failed;
  return {
    name: `${ownProcess(file).name}-seed-${seed}-${size}${count}`,
    files: [file],
    // An empty value removes the variable of the run.
    env: variablesOf({ seed, size, count }),
    replayed: failed,
    ...(!isSlow(file) && { shared: 'seeded' }),
  };
}

/**
 * @param {string[]} files Slow tests, and the files of `npm test` that use a seed.
 * @param {FailedSeed[]} failedSeeds
 * @returns {Phase[]}
 */
export function phasesOf(files, failedSeeds) {
  const [slow, seeded] = [files.filter(isSlow), files.filter((file) => !isSlow(file))];
  const computing = [
    ...inOrder(seeded, []).map((each) => ({ ...each, shared: 'seeded' })),
    ...inOrder(slow.filter(isSimulated), simulations),
    ...failedSeeds.filter(({ file }) => isSimulated(file)).map(replayOf),
  ];
  const real = [
    ...failedSeeds.filter(({ file }) => !isSimulated(file)).map(replayOf),
    ...inOrder(
      slow.filter((file) => !isSimulated(file) && !isIn(alone, file)),
      longInRealTime,
    ),
  ];
  return [
    {
      name: 'simulations',
      jobs: 2,
      processes: computing.map((each) => ({ ...each, collectsRarely: true })),
    },
    // These often wait.
    { name: 'real processes', jobs: 3, processes: real },
    ...slow
      .filter((file) => isIn(alone, file))
      .map((file) => ({ name: 'alone', jobs: 1, processes: [ownProcess(file)] })),
  ];
}

/**
 * The simulations among `files`, in an order that depends on the seed, so that short explorations differ.
 *
 * @type {(files: string[], seed: number, durationMs: number) => Phase}
 */
export function explorationOf(files, seed, durationMs) {
  const explored = files.filter((file) => isSimulated(file) && !isIn(unexplored, file));
  const seeded = groupFiles(explored.filter((file) => !isSlow(file)));
  const rankOf = ({ name }) =>
    createHash('sha256').update(`${seed} ${name}`).digest().readUInt32BE();
  const startBeforeMs = Date.now() + durationMs;
  const processes = [...inOrder(explored.filter(isSlow), []), ...seeded]
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map((each) => ({ ...each, shared: 'seeded', startBeforeMs }));
  return { name: 'new seeds', jobs: 2, processes };
}
