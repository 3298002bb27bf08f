/**
 * grpc-js references a socket while it has a stream, so an idle `RelayStream` would keep the process alive. Here a socket
 * is referenced only if its channel also has a call in progress.
 */
import type { Handle } from '../../common/keep-alive.js';

interface Socket extends Handle {
  readonly destroyed: boolean;
  once(event: 'close', listener: () => void): unknown;
}

export class SocketReferences {
  readonly #updates = new Set<() => void>();
  #calls = 0;

  add(socket: Socket): void {
    if (socket.destroyed) return;
    const [ref, unref] = [socket.ref.bind(socket), socket.unref.bind(socket)];
    let hasStreams = true;
    const update = (): unknown => (hasStreams && this.#calls > 0 ? ref() : unref());
    const setter = (value: boolean) => (): unknown => {
      hasStreams = value;
      return update();
    };
    socket.ref = setter(true);
    socket.unref = setter(false);
    this.#updates.add(update);
    socket.once('close', () => this.#updates.delete(update));
  }

  beginCall(): void {
    if ((this.#calls += 1) === 1) for (const update of this.#updates) update();
  }

  endCall(): void {
    if ((this.#calls -= 1) === 0) for (const update of this.#updates) update();
  }
}
