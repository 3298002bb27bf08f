/**
 * The election timeout of tests on real disks that expect the leader or its term to stay the same. Test files share one
 * disk, where a sync can take over a second, and a leader steps down if one takes an election timeout.
 */
export const stableElectionTimeoutMs = 5000;

export const stableLeaderFlags = ['--election-timeout', `${stableElectionTimeoutMs}ms`];
