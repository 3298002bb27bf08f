/** A TCP proxy on loopback that limits the rate of each connection, in each direction. */
import { once } from 'node:events';
import type { AddressInfo, Socket } from 'node:net';
import { connect, createServer } from 'node:net';
import type { Test } from 'tap';

const stepMs = 50;

export class SlowProxy {
  /** The `host:port` that new connections are forwarded to. */
  target = '';
  /** Zero makes a black hole. */
  bytesPerSecond = Infinity;
  connections = 0;
  onForwarded: (() => void) | undefined;
  readonly #sockets: Socket[] = [];
  readonly #server = createServer({ noDelay: true }, (incoming) => {
    const { hostname, port } = new URL(`tcp://${this.target}`);
    const outgoing = connect({ host: hostname, port: Number(port), noDelay: true });
    this.connections += 1;
    this.#forward(incoming, outgoing);
    this.#forward(outgoing, incoming);
  });

  static async start(t: Pick<Test, 'teardown'>, target = ''): Promise<SlowProxy> {
    const proxy = new SlowProxy();
    proxy.target = target;
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => {
      proxy.cut();
      proxy.#server.close();
    });
    return proxy;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  cut(): void {
    for (const socket of this.#sockets.splice(0)) socket.destroy();
  }

  /** The queue is unbounded, so a sender learns nothing from back-pressure. */
  #forward(from: Socket, to: Socket): void {
    this.#sockets.push(from);
    let queued = Buffer.alloc(0);
    const timer = setInterval(() => {
      const part = queued.subarray(0, (this.bytesPerSecond * stepMs) / 1000);
      queued = queued.subarray(part.length);
      if (part.length === 0) return;
      to.write(part);
      this.onForwarded?.();
    }, stepMs);
    from.on('data', (chunk: Buffer) => (queued = Buffer.concat([queued, chunk])));
    from.on('error', () => undefined);
    from.once('close', () => {
      clearInterval(timer);
      to.destroy();
    });
  }
}
