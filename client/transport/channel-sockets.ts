/**
 * The sockets of one gRPC channel: counts their progress, and closes those that are silent. The keepalive timeout of
 * grpc-js cannot do that, because on a slow link the reply to a ping waits behind megabytes of data.
 *
 * Node.js does not tell how much of the kernel's send buffer has been delivered. A node sends a small receipt five times a
 * second while a request arrives, so each sign of life counts a part of the undelivered bytes as delivered.
 */
import type { Socket } from 'node:net';
import timers from 'node:timers';
import { SocketProgress } from '../../common/socket-progress.js';

// Taken now, because an application's tests may install fake timers.
const { setInterval, clearInterval } = timers;

/** The reply to a ping keeps an idle connection open. */
export const pingIntervalMs = 30_000;

const silenceMsMaxDefault = pingIntervalMs + 15_000;

/** Silence is counted in checks, because a process that was paused has not yet read what arrived meanwhile. */
const silentChecksMax = 9;

/** An underestimate on any link of more than 160 kbit/s, so that the count advances until the upload ends. */
const bytesPerReceipt = 4096;

interface Counters {
  readonly progress: SocketProgress;
  sampledBytes: number;
  /** Written bytes that were counted, or that a reply has shown to be delivered. */
  deliveredBytes: number;
}

export class ChannelSockets {
  readonly #silenceMsMax: number;
  /** A connection that the node is closing still finishes its calls, beside its successor. */
  readonly #open = new Map<Socket, Counters>();
  #bytes = 0;
  #wasSampled = false;

  constructor(silenceMsMax: number = silenceMsMaxDefault) {
    this.#silenceMsMax = silenceMsMax;
  }

  transferredBytes(): number {
    this.#wasSampled = true;
    for (const [socket, counters] of this.#open) {
      const bytes = counters.progress.sample();
      if (bytes === counters.sampledBytes || socket.destroyed) continue;
      const uploaded = Math.min(socket.bytesWritten - counters.deliveredBytes, bytesPerReceipt);
      this.#bytes += bytes - counters.sampledBytes + uploaded;
      counters.sampledBytes = bytes;
      counters.deliveredBytes += uploaded;
    }
    return this.#bytes;
  }

  /**
   * Called before a request. Returns a function to call on its reply, which proves that all earlier bytes were delivered.
   * Only the first request after a sample gets one, so other calls cost nothing.
   */
  beforeRequest(): (() => void) | undefined {
    if (!this.#wasSampled) return undefined;
    this.#wasSampled = false;
    const written = [...this.#open].map(([socket, counters]) => ({
      counters,
      bytes: socket.bytesWritten,
    }));
    return () => {
      for (const { counters, bytes } of written)
        counters.deliveredBytes = Math.max(counters.deliveredBytes, bytes);
    };
  }

  isConnectedTo(ipAddress: string): boolean {
    return [...this.#open.keys()].some(({ remoteAddress }) => remoteAddress === ipAddress);
  }

  /** Fails the calls on all sockets. */
  destroy(): void {
    for (const socket of this.#open.keys()) socket.destroy();
  }

  add(socket: Socket): void {
    if (socket.destroyed) return;
    const progress = new SocketProgress(socket);
    this.#open.set(socket, { progress, sampledBytes: 0, deliveredBytes: 0 });
    let checkedBytes = 0;
    let silentChecks = 0;
    const timer = setInterval(() => {
      const bytes = progress.sample();
      silentChecks = bytes === checkedBytes ? silentChecks + 1 : 0;
      checkedBytes = bytes;
      if (silentChecks >= silentChecksMax) socket.destroy();
    }, this.#silenceMsMax / silentChecksMax).unref();
    socket.once('close', () => {
      clearInterval(timer);
      this.#open.delete(socket);
    });
  }
}
