/**
 * The versions of the jobs machine. What `apply` does in a released version is a format: replicas of two releases run
 * side by side, and every release replays old commands. That includes refusing the operations, and ignoring the fields,
 * that the version does not have. test/vectors/jobs pins each version.
 *
 * To change `apply`, add a version here, with a peer protocol version that no earlier release supports, and make the
 * change depend on `Transaction.version`. `loglog upgrade` then enables it. A replica that does not support the
 * version stops with FORMAT_UNKNOWN where the log raises it, before any command that it would misunderstand.
 */
import type { MachineVersion } from '../../host/versions.js';

/** docs/internals/format.md lists what they change. */
export const secondVersion = 2;
export const thirdVersion = 3;
export const fourthVersion = 4;

/** Only nodes have replicas of this machine, so finalizing an upgrade proves that all replicas support its version. */
export const jobsVersions: readonly Required<MachineVersion>[] = [
  { version: 1, release: '0.5.0', peerVersion: 10 },
  { version: secondVersion, release: '0.8.0', peerVersion: 11 },
  { version: thirdVersion, release: '0.9.0', peerVersion: 12 },
  { version: fourthVersion, release: '0.10.0', peerVersion: 13 },
];
