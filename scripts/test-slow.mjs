// Runs the slow tests (*.slow.ts), and the randomized tests of `npm test` with a new seed.
// LOGLOG_SEED=N npm run test:slow [-- FILE …] repeats a run, or some files of it.
// --quick gives the tests of `npm test` their usual sizes, and --group=NAME runs one process of slow-phases.mjs.
// --rotation=N leaves out all groups of rotation.mjs but one, and --list only prints the files.
// --node-versions only prints the other releases of Node.js on which `.ci/run` repeats `npm test`.
import { randomInt } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeVersions, rotate } from './rotation.mjs';
import { root, runProcesses, runTap, testFiles } from './run-tap.mjs';
import { phasesOf } from './slow-phases.mjs';

const seed = process.env.LOGLOG_SEED ?? String(randomInt(2 ** 31));
const command = `LOGLOG_SEED=${seed} npm run test:slow`;
const timeoutSeconds = 900;

const args = process.argv.slice(2);
const ownOptions = args.filter((each) => /^--(quick|group|rotation|list|node-versions)/.test(each));
const tapOptions = [
  `--timeout=${timeoutSeconds}`,
  ...args.filter((each) => each.startsWith('-') && !ownOptions.includes(each)),
];
const given = args.filter((each) => !each.startsWith('-'));
const rotation = args.find((each) => each.startsWith('--rotation'));
const group = args.find((each) => each.startsWith('--group='))?.slice('--group='.length);

/** @param {string} file */
function isRandom(file) {
  return readFileSync(join(root, file), 'utf8').includes("/harness/seeds.js'");
}

/** @type {(files: string[], env: NodeJS.ProcessEnv) => boolean} */
function runPhases(files, env) {
  const selection = ownOptions.filter((each) => !each.startsWith('--group='));
  const results = phasesOf(files, args.includes('--quick')).flatMap(({ name, jobs, processes }) => {
    const selected = processes.filter((each) => group === undefined || each.name === group);
    if (selected.length === 0) return [];
    console.log(`# Phase: ${name}, ${jobs} at a time`);
    return runProcesses(selected, {
      args: [`--jobs=${jobs}`, ...tapOptions],
      env,
      repeatFile: (file) => `${command} -- ${file}`,
      repeatProcess: (each) => [command, '--', ...selection, `--group=${each}`].join(' '),
    });
  });
  if (results.length === 0) console.error(`--group=${group} names no process of this run`);
  return results.length > 0 && results.every(Boolean);
}

/** @param {string[]} files */
function run(files) {
  console.log(`# To repeat this run: ${[command, '--', ...ownOptions, ...given].join(' ')}`);
  // See test/harness/fixtures.ts. Each run has its own directory, so no fixture is ever stale.
  const fixtures = mkdtempSync(join(tmpdir(), 'loglog-fixtures-'));
  try {
    const env = { LOGLOG_SEED: seed, SHARED_FIXTURES: fixtures };
    return given.length > 0 ? runTap([...tapOptions, ...files], env) : runPhases(files, env);
  } finally {
    rmSync(fixtures, { recursive: true, force: true });
  }
}

if (args.includes('--node-versions')) {
  console.log(nodeVersions(rotation).join('\n'));
} else {
  const isListing = args.includes('--list');
  const all =
    given.length > 0
      ? given
      : [...testFiles('.slow.js'), ...testFiles('.test.js').filter(isRandom)];
  const files = rotation === undefined ? all : rotate(all, rotation, isListing);
  if (isListing || files.length === 0) console.log(files.join('\n'));
  else process.exitCode = run(files) ? 0 : 1;
}
