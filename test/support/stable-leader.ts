/**
 * The election timeout of tests on real disks that expect the leader or its term to stay the same. Test files share one
 * disk, where a sync can take over a second, and a leader steps down if one takes an election timeout.
 */
export const stableElectionTimeoutMs = 5000;

export const stableLeaderFlags = ['--election-timeout', `${stableElectionTimeoutMs}ms`];

/** The default of EmbeddedCluster. It outlasts a sync of 1.5 s, and is shorter because each new cluster waits this long for its first leader. */
export const usualElectionTimeoutMs = 2000;
