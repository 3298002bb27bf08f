/** The versions of the streams that releases support. Only the operator raises the version of streams that are in use. */
import type { MachineVersion } from '../../host/versions.js';
import { allowedVersion } from '../../host/versions.js';
import { asLogLogError } from '../../proto/errors.js';
import { groupsVersion, limitsVersion, sessionsVersion } from '../state/stream-command.js';
import type { Gateway } from './gateway.js';
import { holdMs } from './gateway.js';

/** Version 2 is enabled by the first command that needs it. */
export const streamsVersions: readonly MachineVersion[] = [
  { version: groupsVersion, release: '0.3.0' },
  { version: limitsVersion, release: '0.4.0' },
  { version: sessionsVersion, release: '0.7.0' },
];

/** Streams that no replica has opened have no gateway that could be outdated, so finalizing the nodes covers them too. */
export const firstUseVersions: readonly MachineVersion[] = streamsVersions.map((each) =>
  each.version === sessionsVersion ? { ...each, peerVersion: 11 } : each,
);

/** Empty streams start with the version of the oldest release that the cluster has run, which a rollback may need. */
export async function upgradeIfNew(
  { store, parts }: Gateway,
  versions: readonly MachineVersion[],
  signal: AbortSignal,
): Promise<void> {
  const { machine, client } = parts;
  const isUnusedBelow = (version: number): boolean => store.size === 0 && machine.version < version;
  if (!isUnusedBelow(sessionsVersion)) return;
  const version = await allowedVersion(versions, client, signal);
  if (!isUnusedBelow(version)) return;
  await machine.upgrade({ timeoutMs: holdMs, signal, version }).catch((error: unknown) => {
    // A read-only gateway leaves it to the others.
    if (asLogLogError(error).code !== 'PERMISSION_DENIED') throw error;
  });
}
