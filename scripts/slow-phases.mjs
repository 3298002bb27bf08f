// The order of the slow tests. Simulations use a core each, and would starve the clusters that run in real time, so the
// two kinds never run together. An entry is the beginning of a path below test/.
import { groupFiles, matches } from './fast-groups.mjs';

/** The files that run in virtual time, or only compute. Longest first. */
const simulations = [
  'sim/sim.',
  'space/months.',
  'disasters/',
  'sim/fresh-seeds.',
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
  'compat/',
  'project/package.',
  'project/oldest-npm.',
  'project/newest-npm.',
  'hosts/',
  'runbooks/',
  'nemesis/',
  'linearizability/',
  'soak/',
  'fuzz/',
  'interop/',
  'examples/',
  'jobs/',
  'embed/',
  'deploy/',
  'project/',
  'cli/',
  'api/abandoned-calls.',
  'streams/',
  'socket-io/',
];

/** These check totals over all their seeds, or search deeper, so a smaller run would fail or add nothing. */
const neverQuick = ['identity/founding.', 'jobs/state.', 'machine/simulate.'];

/** @typedef {import('./run-tap.mjs').TestProcess} TestProcess */

/** @type {(entries: string[], file: string) => boolean} */
const isIn = (entries, file) => entries.some((entry) => matches(file, entry));

/** @param {string} file */
const nameOf = (file) => file.slice('dist/test/'.length, -'.js'.length);

/**
 * One process for each file, in the order of the entries. Other files come last.
 *
 * @type {(files: string[], entries: string[]) => TestProcess[]}
 */
function inOrder(files, entries) {
  const rankOf = (file) => [...entries, ''].findIndex((entry) => matches(file, entry));
  return files
    .toSorted((a, b) => rankOf(a) - rankOf(b))
    .map((file) => ({ name: nameOf(file), files: [file] }));
}

/**
 * @param {string[]} files Slow tests, and the files of `npm test` that use a seed.
 * @param {boolean} isQuick Whether the latter keep the sizes of `npm test`.
 * @returns {{ name: string, jobs: number, processes: TestProcess[] }[]}
 */
export function phasesOf(files, isQuick) {
  const slow = files.filter((file) => file.endsWith('.slow.js'));
  const seeded = files.filter((file) => !slow.includes(file));
  const quick = seeded.filter((file) => isQuick && !isIn(neverQuick, file));
  const full = seeded.filter((file) => !quick.includes(file));
  const simulated = slow.filter((file) => isIn(simulations, file));
  const real = slow.filter((file) => !simulated.includes(file));
  const computing = [
    ...inOrder(full, []).map((each) => ({ ...each, shared: 'seeded' })),
    ...inOrder(simulated, simulations),
    ...groupFiles(quick).map((each) => ({ ...each, shared: 'seeded', env: { QUICK_SEEDS: '1' } })),
  ];
  return [
    { name: 'simulations and new seeds', jobs: 2, processes: computing },
    // These often wait.
    { name: 'real processes', jobs: 3, processes: inOrder(real, longInRealTime) },
  ].filter(({ processes }) => processes.length > 0);
}
