/**
 * Lets two parts of a node share its transport, one after the other: the repair of its log while it
 * starts, and the whole replica from then on.
 */
import type { NodeId, PeerState } from '../raft/types.js';
import type { PeerHandlers, PeerMessage, PeerTransport } from './peer-messages.js';

export interface Listener extends PeerHandlers {
  /** What this node tells its peers in each handshake. */
  state(): PeerState;
}

export class PeerLinks {
  readonly #transport: PeerTransport;
  #listener: Listener | null = null;

  constructor(transport: PeerTransport) {
    this.#transport = transport;
  }

  /** Replaces the listener. Links restart for that, so the new one sees each of them come up. */
  listen(listener: Listener): void {
    const before = this.#listener;
    this.#listener = listener;
    if (before !== null) {
      this.#transport.restart();
      return;
    }
    this.#transport.start(
      {
        onMessage: (...message) => this.#listener?.onMessage(...message),
        onLink: (...link) => this.#listener?.onLink(...link),
        onHandshake: (...handshake) => this.#listener?.onHandshake(...handshake),
        onGone: (peer) => this.#listener?.onGone(peer),
        onAddress: (...address) => this.#listener?.onAddress(...address),
        onRival: (reason) => this.#listener?.onRival(reason),
      },
      () => (this.#listener ?? listener).state(),
    );
  }

  follow(addresses: ReadonlyMap<NodeId, string>, outdated?: readonly NodeId[]): void {
    this.#transport.follow(addresses, outdated);
  }

  send(to: NodeId, message: PeerMessage): void {
    this.#transport.send(to, message);
  }

  /** Whether a message that the peer sent by the monotonic time `sentMs` may still be queued on its link. */
  isInTransit(from: NodeId, sentMs: number): boolean {
    return (this.#transport.receivedUpToMs?.(from) ?? Infinity) < sentMs;
  }

  /** See `PeerTransport.receivedBytes`. */
  receivedBytes(from: NodeId): number {
    return this.#transport.receivedBytes?.(from) ?? 0;
  }

  /** Closes all links. New ones come up with a handshake that tells the state by then. */
  restart(): void {
    this.#transport.restart();
  }
}
