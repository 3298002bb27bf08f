/**
 * Raises the version of the jobs machine once the cluster can no longer be rolled back to a release without it. Only
 * nodes have replicas of this machine, so finalizing an upgrade proves that all of them support it.
 */
import type { Client } from '../../client/client.js';
import type { Machine } from '../../machine/machine.js';
import type { NodeStatus } from '../../proto/service.js';
import type { JobsVersion } from '../core/versions.js';

export async function upgradeIfAllowed(
  machine: Pick<Machine, 'version' | 'upgrade'>,
  client: Client,
  versions: readonly JobsVersion[],
  signal: AbortSignal,
): Promise<void> {
  if (machine.version >= versions.length) return;
  const nodes = (await client.status({ signal })).nodes.filter((node) => node.reachable);
  const version = 1 + versions.findLastIndex((each) => isAllowed(each, nodes));
  if (version > machine.version) await machine.upgrade({ version, signal });
}

function isAllowed({ release, peerVersion }: JobsVersion, nodes: readonly NodeStatus[]): boolean {
  if (nodes.some(({ clusterVersion }) => clusterVersion >= peerVersion)) return true;
  const bootstrapped = nodes.flatMap(({ bootstrapRelease }) => bootstrapRelease ?? []);
  const releases = [...bootstrapped, ...nodes.map(({ version }) => version)];
  return bootstrapped.length > 0 && releases.every((each) => isAtLeast(each, release));
}

function isAtLeast(release: string, required: string): boolean {
  return release.localeCompare(required, 'en', { numeric: true }) >= 0;
}
