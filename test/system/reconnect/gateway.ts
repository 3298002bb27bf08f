/** A TCP proxy in front of one port of a node. It can stall handshakes, also those of TLS. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { connect, createServer } from 'node:net';

export class Gateway {
  /**
   * New connections permanently swallow what the caller sends from this round trip on. With TLS, 1 is its handshake, 2 that
   * of HTTP/2 or WebSocket, and 3 the first request.
   */
  stallsAt = Infinity;
  targetPort: number;
  readonly #callers = new Set<Socket>();
  readonly #server = createServer({ noDelay: true }, (caller) => this.#forward(caller)).unref();

  constructor(targetPort: number) {
    this.targetPort = targetPort;
  }

  /** The source ports of the open connections. */
  get callerPorts(): number[] {
    return [...this.#callers].flatMap(({ remotePort }) => remotePort ?? []);
  }

  async listen(port = 0, host = '127.0.0.1'): Promise<number> {
    await once(this.#server.listen(port, host), 'listening');
    return (this.#server.address() as AddressInfo).port;
  }

  cut(): void {
    for (const caller of this.#callers) caller.destroy();
  }

  #forward(caller: Socket): void {
    const node = connect({ host: '127.0.0.1', port: this.targetPort, noDelay: true });
    const { stallsAt } = this;
    let [roundTrip, isAnswered] = [0, true];
    this.#callers.add(caller);
    for (const socket of [caller, node]) socket.unref().on('error', () => undefined);
    caller.on('data', (chunk) => {
      if (isAnswered) roundTrip += 1;
      isAnswered = false;
      if (roundTrip < stallsAt) node.write(chunk);
    });
    node.on('data', (chunk) => {
      isAnswered = true;
      if (roundTrip < stallsAt) caller.write(chunk);
    });
    node.on('close', () => roundTrip < stallsAt && caller.end());
    caller.on('close', () => {
      this.#callers.delete(caller);
      node.destroy();
    });
  }
}
