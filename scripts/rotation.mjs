// The longest slow tests. `.ci/run` runs one group, and every file that is not listed here.
// An entry of `files` is the beginning of a path below test/. A `.test` entry rotates only the file's run with a new seed.
// `node` repeats `npm test` on that release.
// A group should add at most five minutes: 600 s of simulations or 900 s of other files, by the times that `.ci/run` prints.
const groups = [
  { files: ['hosts/'] },
  { files: ['sim/sim.slow'] },
  { files: ['runbooks/'] },
  {
    files: [
      'nemesis/nemesis.slow',
      'nemesis/careless-processes.slow',
      'soak/',
      'linearizability/',
      'jobs/processes.slow',
    ],
  },
  { files: ['compat/last-release.slow', 'compat/fourth-release.slow', 'node/upgrade.slow'] },
  { node: '20.20.2', files: [] },
  { node: '22.23.3', files: [] },
  { node: '26.15.1', files: [] },
  {
    files: [
      'cli/backup-simulation.slow',
      'cli/bench.slow',
      'cli/dev.slow',
      'cli/groups.slow',
      'cli/logs.slow',
      'cli/logs-disaster.slow',
      'cli/serve.slow',
      'cli/streams.slow',
      'cli/usage.slow',
      'cli/commands.slow',
    ],
  },
  {
    files: [
      'space/months.slow',
      'space/closed-machines.slow',
      'space/short-runs.slow',
      'machine/simulate.test',
      'identity/founding.test',
    ],
  },
  {
    files: [
      'examples/',
      'project/bundles.slow',
      'project/tutorial.slow',
      'console/console-pages.slow',
    ],
  },
  {
    files: [
      'sim/blackouts.slow',
      'sim/fan-out.slow',
      'sim/flips.slow',
      'sim/fixed-seeds.slow',
      'model/',
      'raft/random.slow',
      'checker/million.slow',
    ],
  },
  {
    files: [
      'operator/',
      'observe/group-metrics.slow',
      'deploy/pods.slow',
      'deploy/kubernetes.slow',
      'embed/mishaps.slow',
    ],
  },
  {
    files: [
      'streams/conformance.slow',
      'streams/deployments.slow',
      'streams/group-processes.slow',
      'streams/groups-simulation.slow',
      'streams/simulation.slow',
      'streams/shards-simulation.slow',
      'streams/tiering-simulation.slow',
    ],
  },
  {
    files: [
      'compat/first-release.slow',
      'compat/previous-release.slow',
      'compat/third-release.slow',
      'compat/migration.slow',
    ],
  },
  {
    files: [
      'archive/checks.slow',
      'archive/commands.slow',
      'archive/disaster.slow',
      'archive/restore-crash.slow',
      'archive/restore-points.slow',
      'archive/s3-failures.slow',
      'archive/s3-store.slow',
    ],
  },
  {
    files: [
      'interop/ai-sdk.slow',
      'interop/better-sqlite3.slow',
      'interop/example-sizes.slow',
      'interop/failover.slow',
      'interop/hosts.slow',
      'interop/nestjs.slow',
      'project/docstrings.slow',
      'project/oldest-npm.slow',
      'project/newest-npm.slow',
    ],
  },
  {
    files: [
      'log/log-crash.slow',
      'logs/simulation.slow',
      'repair/corrupt-tails.slow',
      'repair/repair-crash.slow',
      'replica/trim-crash.slow',
    ],
  },
  {
    files: [
      'fuzz/',
      'node/killed.slow',
      'node/liveness.slow',
      'bench/scale.slow',
      'node/client-memory.slow',
      'node/memory.slow',
      'node/reading.slow',
      'streams/memory.slow',
    ],
  },
  {
    files: [
      'jobs/differential.slow',
      'jobs/operations.slow',
      'jobs/simulation.slow',
      'api/abandoned-calls.slow',
      'streams/secure-shards.slow',
      'deploy/systemd.slow',
      'socket-io/processes.slow',
      'cli/demo.slow',
      'cli/member-commands.slow',
      'cli/user-input.slow',
      'cli/configuration.slow',
      'cli/degraded.slow',
      'sim/determinism.slow',
      'archive/stream-expiry.slow',
      'archive/policy.slow',
    ],
  },
];

/** @type {(file: string, rotation: number) => boolean} */
function isInRotation(file, rotation) {
  const path = file.replaceAll('\\', '/');
  const isIn = ({ files }) => files.some((entry) => path.startsWith(`dist/test/${entry}`));
  return isIn(groups[rotation]) || !groups.some(isIn);
}

/** @param {string} option */
function parseRotation(option) {
  const text = option.slice('--rotation='.length);
  if (!/^\d+$/.test(text)) {
    console.error(`--rotation=N needs a whole number, got '${text}'`);
    process.exit(2);
  }
  return Number(text) % groups.length;
}

/**
 * Selects the files for `--rotation=N`. Reports what is left out, so that a partial run does not look complete.
 *
 * @type {(files: string[], option: string, isBrief: boolean) => string[]}
 */
export function rotate(files, option, isBrief) {
  const rotation = parseRotation(option);
  console.log(`# Rotation ${rotation} of 0 to ${groups.length - 1}; '.ci/run --all' runs them all`);
  for (const other of isBrief ? [] : groups.keys()) {
    const left = files.filter((file) => isInRotation(file, other) && !isInRotation(file, rotation));
    const names = left.map((file) => file.slice('dist/test/'.length)).join(' ');
    if (names !== '') console.log(`# Left out; '.ci/run --rotation ${other}' runs them: ${names}`);
  }
  return files.filter((file) => isInRotation(file, rotation));
}

/** @param {string | undefined} option `--rotation=N`, or nothing for all groups. */
export function nodeVersions(option) {
  const selected = option === undefined ? groups : [groups[parseRotation(option)]];
  return selected.flatMap(({ node }) => node ?? []);
}
