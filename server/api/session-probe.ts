/**
 * Detects an HTTP/2 session that nghttp2 has terminated after a malformed frame. Node.js stops reading then without
 * any event, so it misses the close of the socket, and the calls keep their memory. Such a session does not write a
 * ping although its socket is idle. The socket of a slow client is not idle: it has bytes queued.
 */
import type { ServerHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';

/** The first check may come between the end of a write and its callback. */
const idleChecksMax = 2;

export class SessionProbe {
  readonly #socket: Socket;
  /** The socket's byte count when the last ping was submitted. */
  #bytesWritten: number | undefined;
  #idleChecks = 0;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** To be called periodically. */
  isTerminated(session: ServerHttp2Session): boolean {
    if (session.destroyed || session.closed) return false;
    const { bytesWritten } = this.#socket;
    if (bytesWritten !== this.#bytesWritten) {
      this.#bytesWritten = session.ping(() => undefined) ? bytesWritten : undefined;
      this.#idleChecks = 0;
    } else if (queuedBytes(this.#socket) === 0) {
      this.#idleChecks += 1;
    }
    return this.#idleChecks >= idleChecksMax;
  }
}

/** HTTP/2 writes to the handle directly, so `writableLength` does not count its bytes. */
function queuedBytes(socket: Socket): number | undefined {
  return (socket as { _handle?: { writeQueueSize?: number } })._handle?.writeQueueSize;
}
