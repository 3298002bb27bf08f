/** Decides which version of a built-in machine a cluster may use without the operator's consent to end rollback. */
import type { Client } from '../client/client.js';

export interface MachineVersion {
  readonly version: number;
  /** The first release that supports it. */
  readonly release: string;
  /** If set, finalizing this peer protocol version also enables it. */
  readonly peerVersion?: number;
}

/** The highest of `versions`, which are in ascending order, that the release supports. */
export function versionOf(versions: readonly MachineVersion[], release: string): number {
  const isSupported = (each: MachineVersion): boolean =>
    release.localeCompare(each.release, 'en', { numeric: true }) >= 0;
  return versions.findLast(isSupported)?.version ?? 1;
}

/** The highest version that is finalized, or that the bootstrapping release and every reachable node support. */
export async function allowedVersion(
  versions: readonly MachineVersion[],
  client: Client,
  signal: AbortSignal,
): Promise<number> {
  const nodes = (await client.status({ signal })).nodes.filter((node) => node.reachable);
  const finalized = versions.findLast(({ peerVersion = Infinity }) =>
    nodes.some(({ clusterVersion }) => clusterVersion >= peerVersion),
  );
  const bootstrapped = nodes.flatMap(({ bootstrapRelease }) => bootstrapRelease ?? []);
  const releases = [...bootstrapped, ...nodes.map(({ version }) => version)];
  const supported = Math.min(...releases.map((release) => versionOf(versions, release)));
  return Math.max(finalized?.version ?? 1, bootstrapped.length > 0 ? supported : 1);
}
