/**
 * Both sides of a claim (identity/claim.ts): tells other nodes the members of this cluster, and stops this node if it
 * turns out to be a member of another cluster of the same name, or to have left one that still runs.
 */
import type { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import type { Replica } from '../replica/replica.js';
import type { ClusterAnswer } from '../identity/bootstrap.js';
import type { Claim, SoleVoter } from '../identity/claim.js';
import { claimError, claimIn, originOf, saveClaim } from '../identity/claim.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { PeerHello } from '../peers/peer-codec.js';
import { isDialable } from '../peers/peer-messages.js';
import type { WebSocketPeers } from '../peers/peer-transport.js';
import { isAlone } from '../raft/quorum.js';
import type { NodeId } from '../raft/types.js';
import type { NodeSettings } from '../settings/options.js';
import { findClaim, isConfirmed } from './named-cluster.js';

/** Callers that are being verified at a time. The others dial again. */
const inquiriesMax = 16;

type Discovery = (
  addresses: readonly string[],
) => Promise<ReadonlyMap<NodeId, ClusterAnswer | string>>;

export interface ClaimParts {
  /** It must reject writes once the node has stopped. */
  readonly disk: Disk;
  readonly certificates: NodeCertificates | undefined;
  /** It must not have started. */
  readonly transport: Pick<WebSocketPeers, 'awaitCallers'> | undefined;
  readonly signal: AbortSignal;
}

export class ClaimWatch {
  readonly #settings: NodeSettings;
  readonly #ask: Discovery;
  readonly #inquiries = new Set<string>();
  #announced: ClusterAnswer | undefined;
  #opened: { readonly defaultLog: Replica; readonly disk: Disk } | undefined;
  #isClaimed = false;

  constructor(settings: NodeSettings, ask: Discovery) {
    this.#settings = settings;
    this.#ask = ask;
  }

  /** The reply to cluster discovery; undefined while the node does not know its cluster. */
  get answer(): ClusterAnswer | undefined {
    if (this.#announced === undefined || this.#opened === undefined) return this.#announced;
    const { members, store } = this.#opened.defaultLog.control;
    return {
      ...this.#announced,
      currentMembers: members.ids,
      membershipOffset: store.committed.memberships.at(-1)?.end ?? 0,
      ...(members.leader !== undefined && { hasLeader: true }),
    };
  }

  announce(answer: ClusterAnswer): void {
    this.#announced = answer;
  }

  /**
   * Call it before the node serves. Throws WRONG_CLUSTER if another node claims this one, UNAVAILABLE if those in `peers` or
   * `join` cannot be asked, and the reason of `signal`.
   */
  async start(defaultLog: Replica, parts: ClaimParts): Promise<void> {
    const { disk } = parts;
    const own = soleVoterOf(defaultLog);
    const claim =
      own &&
      (await findClaim(this.#settings, own, {
        ...parts,
        askCallers: () => this.#askCallers(own, parts),
      }));
    if (claim !== undefined) throw await this.#accept(claim, disk);
    this.#opened = { defaultLog, disk };
  }

  /** A node of another cluster or lineage has dialled this one. With TLS, its certificate has proven its cluster name and ID. */
  async onForeignCaller({ nodeId, peerAddress }: PeerHello): Promise<void> {
    if (this.#opened === undefined || !isDialable(peerAddress)) return;
    const { defaultLog, disk } = this.#opened;
    const claimable = (): SoleVoter | undefined => {
      const own = soleVoterOf(defaultLog);
      return this.#isClaimed || own?.origin === 'established' ? undefined : own;
    };
    if (!claimable() || this.#inquiries.has(peerAddress) || this.#inquiries.size >= inquiriesMax)
      return;
    this.#inquiries.add(peerAddress);
    const answer = (await this.#ask([peerAddress])).get(nodeId);
    this.#inquiries.delete(peerAddress);
    const own = claimable();
    const claim = own && this.#callerClaim(answer, peerAddress, own);
    if (claim !== undefined) defaultLog.fail(await this.#accept(claim, disk));
  }

  /** The members of a cluster keep dialling a node that is missing. */
  async #askCallers(own: SoleVoter, { transport }: ClaimParts): Promise<Claim | undefined> {
    if (transport === undefined || own.origin === 'established') return undefined;
    // The previous owner has already served this directory, and the calls of its processes are waiting.
    if (this.#settings.isTakeover || isConfirmed(this.#settings, own)) return undefined;
    const claims = (await transport.awaitCallers()).map(async (address) => {
      const [answer] = (await this.#ask([address])).values();
      return this.#callerClaim(answer, address, own);
    });
    return (await Promise.all(claims)).find(Boolean);
  }

  /** A node that a restore has left behind keeps dialling, and must not stop its successor unless it serves. */
  #callerClaim(
    answer: ClusterAnswer | string | undefined,
    peerAddress: string,
    own: SoleVoter,
  ): Claim | undefined {
    if (typeof answer !== 'object') return undefined;
    const claim = claimIn(answer, peerAddress, own);
    if (own.origin !== 'restored' || claim?.kind === 'later') return claim;
    return answer.hasLeader && !isConfirmed(this.#settings, own) ? claim : undefined;
  }

  async #accept(claim: Claim, disk: Disk): Promise<LogLogError> {
    this.#isClaimed = true;
    // Without the record, the node is claimed again after its restart.
    await saveClaim(disk, this.#settings.directory, claim).catch(() => undefined);
    return claimError(this.#settings, claim);
  }
}

/** Undefined if the node needs other voters, which protect it from a wrong directory. */
function soleVoterOf({ identity, control }: Replica): SoleVoter | undefined {
  const { nodeId, clusterName, clusterId, lineage } = identity;
  const { driver, members, store } = control;
  // A node that has lost its disk knows only the founders, and does not campaign.
  if (!driver.admitted || !isAlone(driver.membership, nodeId)) return undefined;
  const log = { lineage, membershipOffset: store.tip.memberships.at(-1)?.end ?? 0 };
  return { nodeId, clusterName, clusterId, origin: originOf(identity, members.ids), log };
}
