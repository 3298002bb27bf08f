/** Real Socket.IO clients that record their events, and move between servers on request. */
import type { ManagerOptions, Socket } from 'socket.io-client';
import { io } from 'socket.io-client';
import type { Test } from 'tap';
import { until } from '../../support/embedded-cluster.js';

export class TestClient {
  /** The name and arguments of each event. */
  readonly events: unknown[][] = [];
  readonly socket: Socket;

  static async connect(
    t: Pick<Test, 'teardown'>,
    { port }: { readonly port: number },
    nsp = '/',
    options: Partial<ManagerOptions> = {},
  ): Promise<TestClient> {
    const client = new TestClient(port, nsp, options);
    t.teardown(() => void client.socket.disconnect());
    await client.reconnect({ port });
    return client;
  }

  private constructor(port: number, nsp: string, options: Partial<ManagerOptions>) {
    this.socket = io(`http://127.0.0.1:${port}${nsp}`, {
      transports: ['websocket'],
      forceNew: true,
      autoConnect: false,
      reconnection: false,
      ...options,
    });
    this.socket.onAny((...event: unknown[]) => void this.events.push(event));
  }

  get id(): string {
    return this.socket.id ?? '';
  }

  /** The first argument of each event with this name. */
  values(name: string): unknown[] {
    return this.events.filter(([each]) => each === name).map(([, value]) => value);
  }

  received(name: string, count = 1): Promise<void> {
    return until(`${count} of ${name}`, () => this.values(name).length >= count);
  }

  disconnected(): Promise<void> {
    return until('a disconnection', () => !this.socket.connected);
  }

  /** Closes the transport, as a failed network would. */
  drop(): Promise<void> {
    this.socket.io.engine.close();
    return this.disconnected();
  }

  /** Resolves with whether the session was recovered. */
  reconnect({ port }: { readonly port: number }): Promise<boolean> {
    const { socket } = this;
    Object.assign(socket.io, { uri: `http://127.0.0.1:${port}` });
    return new Promise((resolve, reject) => {
      socket.once('connect', () => resolve(Boolean(socket.recovered)));
      socket.once('connect_error', reject);
      socket.connect();
    });
  }
}

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}
