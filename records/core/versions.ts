/**
 * The versions of the jobs machine. What `apply` does in a released version is a format: replicas of two releases run
 * side by side, and every release replays old commands. That includes refusing the operations, and ignoring the fields,
 * that the version does not have. test/vectors/jobs pins each version.
 *
 * To change `apply`, add a version here, with a peer protocol version that no earlier release supports, and make the
 * change depend on `Transaction.version`. `loglog upgrade finalize` then enables it. A replica that does not support the
 * version stops with FORMAT_UNKNOWN where the log raises it, before any command that it would misunderstand.
 */

/** docs/reference/format.md lists what they change. */
export const secondVersion = 2;
export const thirdVersion = 3;

export interface JobsVersion {
  /** The first release that supports it. A cluster that this release or a later one has bootstrapped starts with it. */
  readonly release: string;
  /** Any other cluster gets it when this peer protocol version is finalized. */
  readonly peerVersion: number;
}

/** From version 1 on. */
export const jobsVersions: readonly JobsVersion[] = [
  { release: '0.5.0', peerVersion: 10 },
  { release: '0.8.0', peerVersion: 11 },
  { release: '0.9.0', peerVersion: 12 },
];
