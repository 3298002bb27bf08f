/** Measures the progress of a connection from the counters of its socket, at no cost per message. */
import type { Socket } from 'node:net';

/** The native stream of a socket. HTTP/2 writes to it directly, so `writableLength` does not count those bytes. */
interface StreamHandle {
  readonly bytesRead: number;
  readonly bytesWritten: number;
  readonly writeQueueSize: number;
  /** The TCP stream below a TLS stream. */
  readonly _parent?: StreamHandle;
}

export class SocketProgress {
  readonly #socket: Socket;
  #readBytes = 0;
  #drainedBytes = 0;
  /** Bytes that the kernel had accepted at the last sample, if its send buffer was full then. */
  #blockedAtBytes: number | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /**
   * Returns a monotonic count of the bytes that the other host has sent or acknowledged. A write alone proves nothing,
   * but a full send buffer accepts more only after an acknowledgement. That is the only sign of progress on releases of
   * Node.js whose HTTP/2 sessions do not read during a blocked write.
   */
  sample(): number {
    const outer = (this.#socket as { _handle?: StreamHandle | null })._handle;
    if (outer && !this.#socket.destroyed) {
      const { bytesRead, bytesWritten, writeQueueSize } = outer._parent ?? outer;
      const acceptedBytes = bytesWritten - writeQueueSize;
      this.#readBytes = Math.max(this.#readBytes, bytesRead);
      this.#drainedBytes += Math.max(0, acceptedBytes - (this.#blockedAtBytes ?? acceptedBytes));
      this.#blockedAtBytes = writeQueueSize > 0 ? acceptedBytes : undefined;
    }
    return this.#readBytes + this.#drainedBytes;
  }
}
