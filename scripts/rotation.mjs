// The longest slow tests. `.ci/run` runs one group, and every file that is not listed here.
// An entry of `files` is the beginning of a path below test/. A `.test` entry rotates only the file's run with a new seed.
// `node` repeats `npm test` on that release, which takes as long as 1,000 s of files.
// Keep a group below 1,400 s, by the times of files that `.ci/run` prints.
export const groups = [
  {
    files: [
      'hosts/',
      'examples/',
      'interop/ai-sdk.slow',
      'interop/better-sqlite3.slow',
      'interop/example-sizes.slow',
      'interop/failover.slow',
      'interop/hosts.slow',
      'interop/nestjs.slow',
      'project/bundles.slow',
      'project/tutorial.slow',
      'console/console-pages.slow',
    ],
  },
  {
    files: [
      'sim/sim.slow',
      'sim/blackouts.slow',
      'sim/fan-out.slow',
      'sim/flips.slow',
      'model/model.slow',
      'model/found-mutants.slow',
      'raft/random.slow',
      'log/log-crash.slow',
      'logs/simulation.slow',
      'repair/corrupt-tails.slow',
      'repair/repair-crash.slow',
      'checker/million.slow',
      'replica/trim-crash.slow',
    ],
  },
  {
    files: [
      'runbooks/',
      'operator/',
      'observe/group-metrics.slow',
      'deploy/pods.slow',
      'deploy/kubernetes.slow',
    ],
  },
  {
    files: [
      'nemesis/nemesis.slow',
      'nemesis/careless-processes.slow',
      'soak/',
      'linearizability/',
      'fuzz/',
      'node/killed.slow',
      'node/liveness.slow',
      'bench/scale.slow',
      'jobs/processes.slow',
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
      'compat/fourth-release.slow',
      'compat/last-release.slow',
      'compat/migration.slow',
      'node/upgrade.slow',
    ],
  },
  { node: '20.20.2', files: ['node/client-memory.slow'] },
  {
    node: '22.23.3',
    files: [
      'machine/simulate.test',
      'identity/founding.test',
      'checker/brute-force.test',
      'sim/fixed-seeds.slow',
    ],
  },
  {
    node: '26.15.1',
    files: [
      'cli/commands.slow',
      'node/memory.slow',
      'node/reading.slow',
      'streams/memory.slow',
      'embed/mishaps.slow',
    ],
  },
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
      'archive/checks.slow',
      'archive/commands.slow',
      'archive/disaster.slow',
      'archive/restore-crash.slow',
      'archive/restore-points.slow',
      'archive/s3-failures.slow',
      'archive/s3-store.slow',
      'project/docstrings.slow',
      'project/oldest-npm.slow',
      'project/newest-npm.slow',
    ],
  },
  {
    files: [
      'compat/previous-release.slow',
      'compat/third-release.slow',
      'space/months.slow',
      'space/closed-machines.slow',
      'space/short-runs.slow',
    ],
  },
];

/** `file` is a compiled test, relative to the repository. */
export function isInRotation(file, rotation) {
  const path = file.replaceAll('\\', '/');
  const isIn = ({ files }) => files.some((entry) => path.startsWith(`dist/test/${entry}`));
  return isIn(groups[rotation]) || !groups.some(isIn);
}
