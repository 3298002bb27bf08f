/**
 * Whether a data directory belongs to the cluster that `peers` or `join` names. A directory with a cluster of one is
 * either about to grow, or has come to a member's host by mistake (identity/claim.ts). Only the named nodes can tell.
 */
import { sleep } from '../../common/call-scope.js';
import { systemClock } from '../../common/system.js';
import { LogLogError } from '../../proto/errors.js';
import type { Claim, SoleVoter } from '../identity/claim.js';
import { claimError, claimIn } from '../identity/claim.js';
import { probeAddress } from '../identity/discovery.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { NodeSettings } from '../settings/options.js';
import { othersOf } from './neighbours.js';
import { openSecurity } from './security.js';

const replyMsMax = 5000;
const retryMs = 1000;

/** How long the named nodes may stay silent before the start fails. */
const silenceMsMax = 30_000;

export interface Inquiry {
  readonly certificates: NodeCertificates | undefined;
  readonly signal?: AbortSignal;
  /** Used if no named node answers, because the list may be wrong, or name only this node. */
  readonly askCallers?: () => Promise<Claim | undefined>;
}

/** What the named nodes have said in one round. */
interface Round {
  readonly claim: Claim | undefined;
  readonly hasAnswer: boolean;
  /** Whether one of them has joined the cluster of this node. */
  readonly hasJoiner: boolean;
  /** The address and the failure of each node that may be running. */
  readonly silent: readonly string[];
}

/**
 * Undefined if the named cluster is this one, or is not running. While it may be, a restored node waits until `signal` is
 * aborted. Any other start throws UNAVAILABLE after a time, so that a process without peers can take the directory back.
 */
export async function findClaim(
  settings: NodeSettings,
  own: SoleVoter,
  { certificates, signal = new AbortController().signal, askCallers }: Inquiry,
): Promise<Claim | undefined> {
  const { logger, isTakeover } = settings;
  const isRestored = own.origin === 'restored';
  const endMs = isRestored && !isTakeover ? Infinity : systemClock.monotonicMs() + silenceMsMax;
  for (let hasWarned = false; ; hasWarned = true) {
    const round = await askNamedNodes(settings, own, certificates);
    if (round.claim !== undefined) return round.claim;
    if (!mayBeRunning(settings, own, round)) return round.hasAnswer ? undefined : askCallers?.();
    const reason = round.silent.join('; ');
    const remedy = silenceRemedy(own);
    if (systemClock.monotonicMs() >= endMs) throw unconfirmed(settings, reason, remedy);
    if (!hasWarned)
      logger.warn(
        { reason, remedy },
        isRestored
          ? 'this node was restored or recovered, and the other nodes may still be serving; waiting'
          : 'cannot ask the other nodes whether this one is their member; waiting',
      );
    await sleep(systemClock, retryMs, signal);
  }
}

function namedAddresses(settings: NodeSettings): string[] {
  const others = settings.join.length > 0 ? settings.join : [...othersOf(settings).values()];
  return others.filter((address) => address !== settings.peerAddress);
}

/** Whether the operator has stated that the nodes of all other lineages are gone. */
export function isConfirmed({ confirmLineage }: NodeSettings, { log }: SoleVoter): boolean {
  return log !== undefined && confirmLineage === log.lineage;
}

async function askNamedNodes(
  settings: NodeSettings,
  own: SoleVoter,
  certificates: NodeCertificates | undefined,
): Promise<Round> {
  const probes = await Promise.all(
    namedAddresses(settings).map(async (address) => ({
      address,
      ...(await probeAddress(address, systemClock, certificates, replyMsMax)),
    })),
  );
  const answered = probes.filter((probe) => probe.type === 'answered');
  return {
    claim: answered.map(({ answer, address }) => claimIn(answer, address, own)).find(Boolean),
    hasAnswer: answered.length > 0,
    hasJoiner: answered.some(
      ({ answer }) => answer.phase === 'member' && answer.clusterId === own.clusterId,
    ),
    silent: probes.flatMap((probe) =>
      probe.type === 'unknown' ? [`${probe.address}: ${probe.reason}`] : [],
    ),
  };
}

function mayBeRunning(
  settings: NodeSettings,
  own: SoleVoter,
  { hasJoiner, silent }: Round,
): boolean {
  if (silent.length === 0 || own.origin === 'established') return false;
  // One silent node may have later data, and form a quorum with another that is only restarting.
  if (own.origin === 'restored') return !isConfirmed(settings, own);
  const { join, peers } = settings;
  const quorum = join.length > 0 ? namedAddresses(settings).length : Math.floor(peers.size / 2) + 1;
  return !hasJoiner && silent.length >= quorum;
}

function silenceRemedy({ origin, log }: SoleVoter): string {
  const remedy = 'start those nodes, or check their addresses, certificates and firewall';
  if (origin !== 'restored' || log === undefined) return remedy;
  return `${remedy}; if they are permanently gone, start this node with LOGLOG_CONFIRM_LINEAGE=${log.lineage} (--confirm-lineage)`;
}

/** For a process that attaches to a node with other `peers` or `join`. Throws WRONG_CLUSTER or UNAVAILABLE. */
export async function checkNamedCluster(settings: NodeSettings, clusterId: string): Promise<void> {
  const { access, nodeCertificates } = await openSecurity(settings);
  access.close();
  const { id: nodeId, clusterName } = settings;
  const own: SoleVoter = { nodeId, clusterName, clusterId, origin: 'bootstrapped' };
  const claim = await findClaim(settings, own, { certificates: nodeCertificates });
  if (claim !== undefined) throw claimError(settings, claim);
}

function unconfirmed({ id, directory }: NodeSettings, reason: string, remedy: string): LogLogError {
  const message =
    `cannot tell whether data directory ${directory} belongs to the cluster of the other nodes, which may be ` +
    `running without ${id}: ${reason}; ${remedy}`;
  return new LogLogError('UNAVAILABLE', message);
}
