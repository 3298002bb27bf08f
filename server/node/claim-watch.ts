/**
 * Both sides of a claim (identity/claim.ts): tells other nodes the members of this cluster, and stops this node if it
 * turns out to be a member of another cluster of the same name.
 */
import type { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import type { Replica } from '../replica/replica.js';
import type { ClusterAnswer } from '../identity/bootstrap.js';
import type { Claim } from '../identity/claim.js';
import { claimError, isClaim, isClaimable, saveClaim } from '../identity/claim.js';
import type { NodeCertificates } from '../identity/node-certificates.js';
import type { PeerHello } from '../peers/peer-codec.js';
import { isDialable } from '../peers/peer-messages.js';
import type { NodeId } from '../raft/types.js';
import type { NodeSettings } from '../settings/options.js';
import { findClaim } from './named-cluster.js';

/** Callers that are being verified at a time. The others dial again. */
const inquiriesMax = 16;

type Discovery = (
  addresses: readonly string[],
) => Promise<ReadonlyMap<NodeId, ClusterAnswer | string>>;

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
    const currentMembers = this.#opened?.defaultLog.control.members.ids;
    return this.#announced && { ...this.#announced, ...(currentMembers && { currentMembers }) };
  }

  announce(answer: ClusterAnswer): void {
    this.#announced = answer;
  }

  /**
   * Call it before the node serves. `disk` must reject writes once the node has stopped. Throws WRONG_CLUSTER if the
   * nodes in `peers` or `join` claim this one, and UNAVAILABLE if they cannot be asked.
   */
  async start(
    defaultLog: Replica,
    disk: Disk,
    certificates: NodeCertificates | undefined,
  ): Promise<void> {
    const { identity, control } = defaultLog;
    const claim = isClaimable(identity, control.members.ids)
      ? await findClaim(this.#settings, identity, certificates)
      : undefined;
    if (claim !== undefined) throw await this.#accept(claim, disk);
    this.#opened = { defaultLog, disk };
  }

  /** A node of another cluster has dialled this one. With TLS, its certificate has proven its cluster name and ID. */
  async onForeignCaller({ nodeId, peerAddress, clusterId }: PeerHello): Promise<void> {
    if (this.#opened === undefined || !isDialable(peerAddress)) return;
    const { defaultLog, disk } = this.#opened;
    const isOpen = (): boolean =>
      !this.#isClaimed && isClaimable(defaultLog.identity, defaultLog.control.members.ids);
    if (!isOpen() || this.#inquiries.has(peerAddress) || this.#inquiries.size >= inquiriesMax)
      return;
    this.#inquiries.add(peerAddress);
    const answer = (await this.#ask([peerAddress])).get(nodeId);
    this.#inquiries.delete(peerAddress);
    if (typeof answer !== 'object' || !isClaim(defaultLog.identity, answer) || !isOpen()) return;
    defaultLog.fail(await this.#accept({ nodeId, peerAddress, clusterId }, disk));
  }

  async #accept(claim: Claim, disk: Disk): Promise<LogLogError> {
    this.#isClaimed = true;
    // Without the record, the node is claimed again after its restart.
    await saveClaim(disk, this.#settings.directory, claim).catch(() => undefined);
    return claimError(this.#settings, claim);
  }
}
