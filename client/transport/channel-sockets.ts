/**
 * The sockets of one gRPC channel: counts their progress, and closes those that are silent. The keepalive timeout of
 * grpc-js cannot do that, because on a slow link the reply to a ping waits behind megabytes of data.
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

export class ChannelSockets {
  readonly #silenceMsMax: number;
  /** A connection that the node is closing still finishes its calls, beside its successor. */
  readonly #open = new Set<SocketProgress>();
  #closedBytes = 0;

  constructor(silenceMsMax = silenceMsMaxDefault) {
    this.#silenceMsMax = silenceMsMax;
  }

  transferredBytes(): number {
    let bytes = this.#closedBytes;
    for (const progress of this.#open) bytes += progress.sample();
    return bytes;
  }

  add(socket: Socket): void {
    if (socket.destroyed) return;
    const progress = new SocketProgress(socket);
    this.#open.add(progress);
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
      this.#open.delete(progress);
      this.#closedBytes += progress.sample();
    });
  }
}
