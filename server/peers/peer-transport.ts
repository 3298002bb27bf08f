/** Carries the messages of one log between nodes, over WebSockets. */
import type { ListenAddress } from '../../common/listen.js';
import type { Histogram, Metrics } from '../../common/metrics.js';
import { noMetrics } from '../../common/metrics.js';
import { Metronome } from '../../common/metronome.js';
import { assert, LogLogError } from '../../proto/errors.js';
import type { ClusterAnswer } from '../identity/bootstrap.js';
import type { NodeId, PeerState } from '../raft/types.js';
import { PeerCallers } from './peer-callers.js';
import type { PeerHello } from './peer-codec.js';
import type { ConnectionOptions } from './peer-connections.js';
import { PeerAcceptor, pingIntervalMs } from './peer-connections.js';
import { PeerDialler, redialMsMax } from './peer-dialler.js';
import { logsPath, PeerListener } from './peer-listener.js';
import type { PeerHandlers, PeerMessage, PeerTransport } from './peer-messages.js';
import { isDialable } from './peer-messages.js';

export interface WebSocketPeersOptions extends Omit<
  ConnectionOptions,
  'clusterId' | 'lineage' | 'state' | 'roundTrips' | 'pings'
> {
  readonly metrics?: Metrics;
  readonly listen: ListenAddress;
  /** For nodes that ask; undefined while this one cannot tell. It is a member when `start` is called. */
  readonly cluster: () => ClusterAnswer | undefined;
}

/** Nodes that are dialled only because they have dialled this one. */
const guestsMax = 16;

/** Every running member dials a missing node at least once in this time. */
const callerWaitMs = 2 * redialMsMax;

export class WebSocketPeers implements PeerTransport {
  /** `host:port`, as really bound. */
  readonly address: string;
  readonly #listener: PeerListener;
  readonly #options: WebSocketPeersOptions & Pick<ConnectionOptions, 'pings'>;
  readonly #roundTrips: Histogram;
  #acceptor: PeerAcceptor | undefined;
  readonly #diallers = new Map<NodeId, PeerDialler>();
  readonly #guests = new Set<NodeId>();
  /** Set when the transport starts. */
  #dial: (id: NodeId, address: string) => PeerDialler = () => {
    throw new Error('the transport has not started');
  };

  private constructor(
    listener: PeerListener,
    options: WebSocketPeersOptions & Pick<ConnectionOptions, 'pings'>,
  ) {
    this.address = listener.address;
    this.#listener = listener;
    this.#options = options;
    const { metrics = noMetrics } = options;
    this.#roundTrips = metrics.histogram({
      name: 'network_peer_round_trip_time_seconds',
      help: 'Round-trip time to a peer, including time queued behind other messages.',
      label: 'peer',
    });
    metrics.total(
      { name: 'network_peer_sent_bytes_total', help: 'Bytes sent to peers.' },
      () => this.bytesSent,
    );
  }

  /**
   * Binds the address and answers cluster discovery, but connects to nobody yet. Throws
   * ADDRESS_IN_USE or CONFIG_INVALID.
   */
  static async listen(options: WebSocketPeersOptions): Promise<WebSocketPeers> {
    assert(!options.peers.has(options.nodeId), 'a node is not its own peer');
    for (const [id, address] of options.peers) {
      if (isDialable(address)) continue;
      throw new LogLogError(
        'CONFIG_INVALID',
        `address of ${id} in peers must be host:port, got '${address}'`,
      );
    }
    const pings = new Metronome(options.clock, pingIntervalMs);
    return new WebSocketPeers(await PeerListener.listen(options), { ...options, pings });
  }

  /** The transport of a named log, on the same port. Close it before this one. */
  forLog(
    key: string,
    own: Pick<WebSocketPeersOptions, 'cluster' | 'peers' | 'logger'> & {
      readonly metrics: Metrics;
    },
  ): WebSocketPeers {
    return new WebSocketPeers(this.#listener, { ...this.#options, ...own, path: logsPath + key });
  }

  /** Before `start`: resolves with the peer addresses of the nodes that expect a member at this port. */
  async awaitCallers(): Promise<string[]> {
    const callers = new PeerCallers();
    this.#listener.attach('', callers);
    await new Promise<void>((resolve) => this.#options.clock.after(callerWaitMs, resolve));
    this.#listener.detach('');
    callers.close();
    return [...callers.addresses];
  }

  start(handlers: PeerHandlers, state: () => PeerState): void {
    assert(this.#acceptor === undefined, 'a transport starts once');
    const cluster = this.#options.cluster();
    assert(cluster?.phase === 'member', 'a node is a member before it connects to peers');
    const { clusterId, lineage } = cluster;
    const roundTrips = this.#roundTrips;
    const options = { ...this.#options, clusterId, lineage, state, roundTrips };
    this.#dial = (id, address) => new PeerDialler(id, address, options, handlers);
    const onLink = (peer: NodeId, incarnation: number | null) => {
      if (incarnation === null && this.#guests.delete(peer)) this.#drop(peer);
      handlers.onLink(peer, incarnation);
    };
    const acceptorHandlers = {
      onAddress: (...address: Parameters<PeerHandlers['onAddress']>) =>
        handlers.onAddress(...address),
      onLink,
    };
    this.#acceptor = new PeerAcceptor(options, acceptorHandlers, (hello, onFound) => {
      this.#dialBack(hello);
      const dialler = this.#diallers.get(hello.nodeId);
      if (dialler === undefined) onFound(null);
      else dialler.findRival(hello.process, onFound);
    });
    this.#listener.attach(options.path ?? '', this.#acceptor);
    this.follow(options.peers);
  }

  follow(addresses: ReadonlyMap<NodeId, string>, outdated?: readonly NodeId[]): void {
    for (const id of [...this.#diallers.keys()]) {
      if (addresses.has(id) || this.#guests.has(id)) continue;
      this.#drop(id);
      // A replica that catches up passes through old memberships, which may not list its leader. A node that still
      // needs this one dials again, and is dialled back.
      if (isDialable(this.#acceptor?.hellos.get(id)?.peerAddress ?? '')) this.#acceptor?.hangUp(id);
    }
    for (const [id, listed] of addresses) {
      const announced = outdated?.includes(id) ? this.#acceptor?.hellos.get(id)?.peerAddress : '';
      const address = announced !== undefined && isDialable(announced) ? announced : listed;
      // A membership that an earlier release stored can have such an address. The peer is dialled back when it connects.
      if (!isDialable(address)) continue;
      this.#guests.delete(id);
      if (this.#diallers.get(id)?.address === address) continue;
      this.#drop(id);
      this.#diallers.set(id, this.#dial(id, address));
    }
    // A caller loses its dialler if it is dropped during its handshake, or replaces its own connection.
    for (const hello of this.#acceptor?.hellos.values() ?? []) this.#dialBack(hello);
  }

  /**
   * A node that this one does not know may be a member all the same: the log may not have come so far. It
   * may even need the vote of this node, and can ask for it only on a connection that this node dials.
   */
  #dialBack({ nodeId, peerAddress }: PeerHello): void {
    const isReachable = isDialable(peerAddress);
    if (this.#diallers.has(nodeId) || !isReachable || this.#guests.size >= guestsMax) return;
    this.#guests.add(nodeId);
    this.#diallers.set(nodeId, this.#dial(nodeId, peerAddress));
  }

  #drop(id: NodeId): void {
    void this.#diallers.get(id)?.close();
    this.#diallers.delete(id);
  }

  /** The total size of the messages to other nodes. */
  get bytesSent(): number {
    return this.#acceptor?.bytesSent ?? 0;
  }

  restart(): void {
    this.#acceptor?.disconnect();
    for (const dialler of this.#diallers.values()) dialler.redial();
  }

  send(to: NodeId, message: PeerMessage): void {
    this.#acceptor?.send(to, message);
  }

  receivedUpToMs(from: NodeId): number {
    return this.#diallers.get(from)?.receivedUpToMs ?? Infinity;
  }

  receivedBytes(from: NodeId): number {
    return this.#diallers.get(from)?.receivedBytes ?? 0;
  }

  /** Calls no handler any more; resolves when every socket is closed. */
  async close(): Promise<void> {
    const { path = '' } = this.#options;
    const closed = path === '' ? this.#listener.close() : undefined;
    this.#listener.detach(path);
    this.#acceptor?.close();
    await Promise.all([...this.#diallers.values()].map((dialler) => dialler.close()));
    await closed;
  }
}
