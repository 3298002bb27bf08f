/**
 * Counts the bytes that have moved on one socket.
 *
 * Node.js does not tell how much of the kernel's send buffer has been delivered. A node sends a small receipt five times a
 * second while a request arrives, so each sign of life counts a part of the undelivered bytes as delivered.
 */
import type { Socket } from 'node:net';
import { SocketProgress } from '../../common/socket-progress.js';
import { bytesPerMsMin, checkMs } from '../timing.js';

/** An underestimate on any supported link, so that the count advances until the upload ends. */
const bytesPerReceipt = bytesPerMsMin * checkMs;

/** An upper bound of a PING frame in a TLS record. */
const pingBytes = 64;

export class SocketMeter {
  readonly #socket: Socket;
  readonly #progress: SocketProgress;
  #bytes = 0;
  #sampledBytes: number;
  /** Written bytes that were counted, or that a reply has shown to be delivered. */
  #deliveredBytes = 0;
  #pingsSinceSample = 0;
  #wasSampled = false;

  constructor(socket: Socket) {
    this.#socket = socket;
    this.#progress = new SocketProgress(socket);
    this.#sampledBytes = this.#progress.sample();
  }

  get unconfirmedBytes(): number {
    return this.#socket.destroyed ? 0 : this.#socket.bytesWritten - this.#deliveredBytes;
  }

  sample(): number {
    const bytes = this.#progress.sample();
    const moved = bytes - this.#sampledBytes - this.#pingsSinceSample * pingBytes;
    this.#sampledBytes = bytes;
    this.#pingsSinceSample = 0;
    this.#wasSampled = true;
    if (moved > 0) {
      const uploaded = Math.min(this.unconfirmedBytes, bytesPerReceipt);
      this.#bytes += moved + uploaded;
      this.#deliveredBytes += uploaded;
    }
    return this.#bytes;
  }

  /** Excludes a PING frame that has arrived. A proxy answers pings even if its node is frozen. */
  notePing(): void {
    this.#pingsSinceSample += 1;
  }

  /**
   * Called before a request. Returns a function to call on its reply, which proves that all earlier bytes were delivered.
   * Only the first request after a sample gets one, so other calls cost nothing.
   */
  beforeRequest(): (() => void) | undefined {
    if (!this.#wasSampled) return undefined;
    this.#wasSampled = false;
    const writtenBytes = this.#deliveredBytes + this.unconfirmedBytes;
    return () => void (this.#deliveredBytes = Math.max(this.#deliveredBytes, writtenBytes));
  }
}
