// The longest slow tests. `.ci/run` runs one group, and every file that is not listed here.
// An entry is the beginning of a path below test/. Balance the groups by the times that `.ci/run --all` prints.
export const groups = [
  [
    'hosts/',
    'interop/',
    'examples/',
    'project/bundles.slow',
    'project/package.slow',
    'project/tutorial.slow',
    'console/console-pages.slow',
    'compat/third-release.slow',
  ],
  [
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
    'group/trim-crash.slow',
    'compat/previous-release.slow',
  ],
  [
    'runbooks/',
    'operator/',
    'cli/groups.slow',
    'observe/group-metrics.slow',
    'deploy/pods.slow',
    'deploy/kubernetes.slow',
    'compat/first-release.slow',
    'compat/migration.slow',
    'node/upgrade.slow',
    'archive/disaster.slow',
    'archive/s3-failures.slow',
  ],
  [
    'nemesis/',
    'soak/',
    'linearizability/',
    'fuzz/',
    'node/killed.slow',
    'node/liveness.slow',
    'bench/scale.slow',
    'streams/conformance.slow',
    'streams/group-processes.slow',
    'streams/groups-simulation.slow',
    'streams/simulation.slow',
    'streams/shards-simulation.slow',
    'streams/tiering-simulation.slow',
  ],
];

/** `file` is a compiled test, relative to the repository. */
export function isInRotation(file, rotation) {
  const path = file.replaceAll('\\', '/');
  const isIn = (group) => group.some((entry) => path.startsWith(`dist/test/${entry}`));
  return isIn(groups[rotation]) || !groups.some(isIn);
}
