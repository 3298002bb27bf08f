/**
 * Whether a data directory belongs to the cluster that `peers` or `join` names. A directory with a cluster of one is
 * either about to grow, or was created by mistake after a member had lost its disk. Only the named nodes can tell.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { systemClock } from '../../common/system.js';
import { LogLogError } from '../../proto/errors.js';
import type { Claim, ClaimedIdentity } from '../identity/claim.js';
import { claimError, isClaim } from '../identity/claim.js';
import { probeAddress } from '../identity/discovery.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { NodeSettings } from '../settings/options.js';
import { othersOf } from './neighbours.js';
import { openSecurity } from './security.js';

const replyMsMax = 5000;
const retryMs = 1000;

/** How long the named nodes may stay silent before the start fails. */
const silenceMsMax = 30_000;

/**
 * Undefined if the named cluster is this one, or is not running. Throws UNAVAILABLE if enough nodes are silent to be
 * running it.
 */
export async function findClaim(
  settings: NodeSettings,
  own: ClaimedIdentity,
  certificates: NodeCertificates | undefined,
): Promise<Claim | undefined> {
  const { join, peers, logger } = settings;
  const others = join.length > 0 ? join : [...othersOf(settings).values()];
  const addresses = others.filter((address) => address !== settings.peerAddress);
  const quorum = join.length > 0 ? addresses.length : Math.floor(peers.size / 2) + 1;
  const endMs = systemClock.monotonicMs() + silenceMsMax;
  for (let hasWarned = false; addresses.length > 0; hasWarned = true) {
    const probes = await Promise.all(
      addresses.map((address) => probeAddress(address, systemClock, certificates, replyMsMax)),
    );
    const silent: string[] = [];
    let isConfirmed = false;
    for (const [index, probe] of probes.entries()) {
      const peerAddress = addresses[index] ?? '';
      if (probe.type === 'unknown') silent.push(`${peerAddress}: ${probe.reason}`);
      if (probe.type !== 'answered' || probe.answer.phase !== 'member') continue;
      const { nodeId, clusterId } = probe.answer;
      isConfirmed ||= clusterId === own.clusterId;
      if (isClaim(own, probe.answer)) return { nodeId, peerAddress, clusterId };
    }
    if (isConfirmed || silent.length < quorum) return undefined;
    const reason = silent.join('; ');
    if (systemClock.monotonicMs() >= endMs) throw unconfirmed(settings, reason);
    if (!hasWarned)
      logger.warn(
        { reason },
        'cannot ask the other nodes whether this one is their member; waiting',
      );
    await pause(retryMs);
  }
  return undefined;
}

/** For a process that attaches to a node with other `peers` or `join`. Throws WRONG_CLUSTER or UNAVAILABLE. */
export async function checkNamedCluster(settings: NodeSettings, clusterId: string): Promise<void> {
  const { access, nodeCertificates } = await openSecurity(settings);
  access.close();
  const own = { nodeId: settings.id, clusterName: settings.clusterName, clusterId };
  const claim = await findClaim(settings, own, nodeCertificates);
  if (claim !== undefined) throw claimError(settings, claim);
}

function unconfirmed({ id, directory }: NodeSettings, reason: string): LogLogError {
  const message =
    `cannot tell whether data directory ${directory} belongs to the cluster of the other nodes, which may be ` +
    `running without ${id}: ${reason}; start those nodes, or check their addresses, certificates and firewall`;
  return new LogLogError('UNAVAILABLE', message);
}
