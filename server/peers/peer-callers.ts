/**
 * Notes which nodes dial a node that has no identity yet. The first node of a cluster that has grown lists only itself
 * in `peers`. After the loss of its disk, these calls are its only sign that the cluster exists.
 */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { decodePeerHello } from './peer-codec.js';
import { decoded, helloBytesMax } from './peer-connections.js';
import { isDialable } from './peer-messages.js';

const callersMax = 16;

export class PeerCallers {
  /** Where the callers say that they listen. Cluster discovery verifies that. */
  readonly addresses = new Set<string>();
  readonly #server = new WebSocketServer({
    noServer: true,
    perMessageDeflate: false,
    maxPayload: helloBytesMax,
  });

  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    this.#server.handleUpgrade(request, socket, head, (websocket) => {
      websocket.on('error', () => websocket.terminate());
      websocket.once('message', (data) => {
        const hello = decoded(data, decodePeerHello);
        websocket.terminate();
        if (typeof hello === 'string' || !isDialable(hello.peerAddress)) return;
        if (this.addresses.size < callersMax) this.addresses.add(hello.peerAddress);
      });
    });
  }

  isPeer(): boolean {
    return false;
  }

  close(): void {
    for (const websocket of this.#server.clients) websocket.terminate();
    this.#server.close();
  }
}
