/** A simulated socket between a client and a node. Each of its calls is a `ClientLink`. */
import type { Session, SessionOwner } from '../client/connection/network.js';
import { RelayCalls } from '../client/transport/relay-calls.js';
import type { RelayMessages } from '../client/transport/relay-stream.js';
import type { StreamHandlers } from '../client/transport/remote-service.js';
import type { NodeApi } from '../proto/methods.js';
import type { LinkEnds } from './client-link.js';

export interface SessionLinks {
  readonly service: NodeApi;
  relayStream(handlers: StreamHandlers): RelayMessages;
  /** Resolves with the digest of the node's status. */
  ping(): Promise<number>;
  breakAll(): void;
}

export class ClientSession implements Session {
  readonly service: NodeApi;
  readonly ends: LinkEnds;
  readonly unconfirmedBytes = 0;
  isOpen = true;
  owner: SessionOwner | undefined;
  statusDigest: number | undefined;
  readonly #links: SessionLinks;
  readonly #relays: RelayCalls;

  constructor(ends: LinkEnds, links: SessionLinks) {
    this.ends = ends;
    this.#links = links;
    this.#relays = new RelayCalls(
      {
        unary: (request, signal) =>
          (this.isOpen ? links : (this.owner ?? links)).service.relay(request, signal),
        open: (handlers) => links.relayStream(handlers),
      },
      ends.clientClock,
    );
    this.service = {
      ...links.service,
      relay: (request, signal) => this.#relays.call(request, signal),
    };
  }

  transferredBytes(): number {
    return this.ends.transferred.bytes;
  }

  async ping(): Promise<boolean> {
    if (!this.isOpen) return false;
    this.statusDigest = await this.#links.ping().catch(() => undefined);
    return this.statusDigest !== undefined;
  }

  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.owner?.onEnd();
    this.#relays.close();
  }

  destroy(): void {
    this.close();
    this.#links.breakAll();
  }
}
