/**
 * Requests the statuses of a log's addresses, and decides from the replies whether the client knows its cluster.
 *
 * - `searching`: calls wait. A removed or empty node has an outdated member list, so after a reply that is not from an
 *   admitted node with a leader, the other addresses get one attempt. So do addresses that the reply does not list,
 *   because they may belong to a second cluster.
 * - `informed`: calls proceed.
 * - `lost`: no member answers, and most seeds lead to another cluster. Calls fail until a member answers.
 * - `broken`: calls fail permanently. The seeds are several clusters or incompatible, or the log was deleted.
 */
import type { Logger } from '../../common/logger.js';
import type { LogLogError } from '../../proto/errors.js';
import { asLogLogError } from '../../proto/errors.js';
import type { NodeStatus } from '../../proto/node-status.js';
import type { StatusRequests } from '../health/status-requests.js';
import { stallMsMax, unreachableMs } from '../timing.js';
import { ClusterIdentity } from './cluster-identity.js';
import type { Connections } from './connections.js';
import type { MemberAddresses } from './member-addresses.js';

export type DiscoveryState =
  | { readonly name: 'searching' | 'informed'; readonly error?: undefined }
  | { readonly name: 'lost' | 'broken'; readonly error: LogLogError };

export interface DiscoveryParts {
  readonly connections: Connections;
  readonly addresses: MemberAddresses;
  readonly requests: StatusRequests;
  readonly logger: Logger;
  readonly closing: AbortSignal;
  /** See `NodeHealth.statusOf`. */
  statusOf(id: string): NodeStatus | undefined;
  onStatus(address: string, status: NodeStatus, isRestored: boolean): void;
  /** `isFirstReply` says that the client is still finding out which cluster its addresses name. */
  onFailure(address: string, error: LogLogError, isFirstReply: boolean): void;
  onChange(): void;
}

export class Discovery {
  readonly #parts: DiscoveryParts;
  readonly #identity: ClusterIdentity;
  /** The requests in flight, by address. `first` marks the first use of an address. */
  readonly #polls = new Map<string, 'first' | 'later'>();
  /** The caller's addresses whose first status request has not ended. */
  readonly #unheard: Set<string>;
  #seeds: readonly string[];
  #state: DiscoveryState = { name: 'searching' };

  constructor(parts: DiscoveryParts, seeds: readonly string[], clusterId: string | undefined) {
    this.#parts = parts;
    this.#seeds = seeds;
    this.#unheard = new Set(seeds);
    this.#identity = new ClusterIdentity(clusterId, (address) =>
      parts.addresses.all
        .filter((other) => other !== address)
        .flatMap((other) => parts.addresses.nodesAt(other))
        .flatMap((id) => parts.statusOf(id) ?? []),
    );
  }

  get state(): DiscoveryState {
    return this.#state;
  }

  get clusterId(): string | undefined {
    return this.#identity.clusterId;
  }

  /** Whether some node has rejected the credentials of the last request. */
  get isDenied(): boolean {
    return [...this.#parts.connections.failures.values()].some(isDenial);
  }

  pollAll(): void {
    for (const address of this.#wanted) this.poll(address);
  }

  /** Has no effect while a request is in flight. The node may confirm `known` instead of sending its status. */
  poll(address: string, known?: NodeStatus): void {
    void this.#poll(address, known, 0);
  }

  reseed(clusterId: string | undefined, seeds: readonly string[]): void {
    const added = seeds.filter((address) => !this.#seeds.includes(address));
    this.#identity.clusterId = clusterId;
    this.#seeds = seeds;
    for (const address of added) this.poll(address);
  }

  /** Fails the waiting calls and all later ones. */
  break(error: LogLogError): void {
    if (this.#state.error === undefined) this.#enter({ name: 'broken', error });
  }

  /** Fails the waiting calls only. */
  interrupt(error: LogLogError): void {
    const before = this.#state;
    this.break(error);
    this.#state = before;
  }

  /** Decides what a failed request means for the view of the default log. */
  judgeFailure(address: string, error: LogLogError, isFirstReply: boolean): void {
    const { addresses, connections } = this.#parts;
    const { failures } = connections;
    // Later a token may have expired, and the next one is accepted.
    const isFatal = isForeign(error) || (isDenial(error) && addresses.nodes.length === 0);
    if (isFatal && isFirstReply && this.#seeds.includes(address)) return this.break(error);
    if (this.#state.name !== 'informed') return;
    // One reused address does not show that the cluster was replaced.
    const foreign = this.#seeds.flatMap((seed) => failures.get(seed) ?? []).filter(isForeign);
    const isSilent = addresses.nodes
      .flatMap(({ id }) => addresses.of(id) ?? [])
      .every((each) => failures.has(each));
    if (isSilent && foreign[0] !== undefined && 2 * foreign.length > this.#seeds.length)
      this.#enter({ name: 'lost', error: foreign[0] });
  }

  /** Describes why each seed has not answered, for error messages. */
  describeFailures(): string {
    const { failures } = this.#parts.connections;
    return this.#seeds
      .map((address) => `${address}: ${failures.get(address)?.message ?? 'no reply'}`)
      .join('; ');
  }

  get #wanted(): Set<string> {
    return new Set([...this.#seeds, ...this.#parts.addresses.all]);
  }

  #enter(state: DiscoveryState): void {
    this.#state = state;
    this.#parts.onChange();
  }

  /** `lateMs` is for how much longer a seed that has never answered is awaited. */
  async #poll(address: string, known: NodeStatus | undefined, lateMs: number): Promise<void> {
    const { addresses, connections, requests, closing } = this.#parts;
    if (this.#polls.has(address) || closing.aborted) return;
    this.#polls.set(address, connections.find(address) === undefined ? 'first' : 'later');
    try {
      const request = { address, clusterId: this.clusterId, known };
      this.#accept(address, await requests.send(connections.open(address), request, closing));
    } catch (error) {
      const failure = asLogLogError(error);
      connections.failures.set(address, failure);
      this.#parts.onFailure(address, failure, this.#state.name === 'searching' || lateMs > 0);
    } finally {
      this.#polls.delete(address);
      if (this.#unheard.delete(address)) lateMs = stallMsMax;
      this.#reviewFirstReplies();
    }
    // A second cluster that answers late still fails the calls from then on.
    const isLate = lateMs > 0 && connections.failures.get(address)?.code === 'DEADLINE';
    if (isLate && addresses.nodes.length > 0 && !addresses.isAdvertised(address))
      void this.#poll(address, undefined, lateMs - unreachableMs);
  }

  #accept(address: string, status: NodeStatus): void {
    const { connections } = this.#parts;
    const history = this.#identity.accept(address, status, this.#unheard.has(address));
    connections.failures.delete(address);
    if (this.#state.name === 'lost') this.#state = { name: 'informed' };
    this.#parts.onStatus(address, status, history === 'restored');
    connections.keepOnly(this.#wanted);
    this.#parts.onChange();
  }

  #reviewFirstReplies(): void {
    const { addresses, connections, logger } = this.#parts;
    if (this.#state.name !== 'searching' || addresses.nodes.length === 0) return;
    const isListed = (seed: string): boolean => addresses.isAdvertised(seed);
    const isCertain = this.#identity.hasServingNode && [...this.#unheard].every(isListed);
    if (!isCertain && [...this.#polls.values()].includes('first')) return;
    const silent = this.#seeds.filter((seed) => connections.failures.has(seed) && !isListed(seed));
    if (silent.length > 0 && addresses.nodes.length < this.#seeds.length) {
      const fields = { addresses: silent, members: addresses.nodes.map(({ id }) => id) };
      logger.warn(fields, 'some addresses do not respond, and are not members of this cluster');
    }
    this.#enter({ name: 'informed' });
  }
}

function isDenial({ code }: LogLogError): boolean {
  return code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED';
}

function isForeign({ code }: LogLogError): boolean {
  return code === 'WRONG_CLUSTER' || code === 'PROTOCOL_VERSION';
}
