/** Status requests, which time out only if their connection is silent. On a slow link, a reply waits behind other data. */
import { Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock, Timer } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { checkMs, stallMsMax, unreachableMs } from '../timing.js';
import type { Connection } from '../transport/transport.js';

export interface StatusRequest {
  readonly address: string;
  readonly clusterId: string | undefined;
  /** A status that is returned if the connection confirms it. */
  readonly known: NodeStatus | undefined;
}

export class StatusRequests {
  readonly #clock: Clock;
  /** When a reply was last late although its connection was moving data. */
  #congestedMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** While one connection saturates the link, any of them can stall. */
  get isCongested(): boolean {
    return this.#clock.monotonicMs() - this.#congestedMs < stallMsMax;
  }

  async send(
    connection: Connection,
    { address, clusterId, known }: StatusRequest,
    closing: AbortSignal,
  ): Promise<NodeStatus> {
    const scope = new Scope(this.#clock, `status of ${address}`, {}, closing);
    const { signal } = scope;
    const timer = this.#afterSilence(connection, (silentMs) => {
      const message = `status of ${address} timed out after ${silentMs} ms`;
      scope.abort(new LogLogError('DEADLINE', message));
    });
    try {
      if (known !== undefined && (await connection.confirms?.(known, signal))) return known;
      const request = clusterId === undefined ? {} : { clusterId };
      return await untilAborted(connection.service.status(request, signal), signal);
    } finally {
      timer.cancel();
      scope.end();
    }
  }

  #afterSilence(connection: Connection, onSilence: (silentMs: number) => void): Timer {
    let timer: Timer;
    const wait = (silentMs: number, bytesBefore: number): void => {
      if (silentMs >= (this.isCongested ? stallMsMax : unreachableMs)) return onSilence(silentMs);
      timer = this.#clock.after(checkMs, () => {
        const bytes = connection.transferredBytes?.() ?? 0;
        if (bytes > bytesBefore) this.#congestedMs = this.#clock.monotonicMs();
        wait(bytes > bytesBefore ? 0 : silentMs + checkMs, bytes);
      });
    };
    // What moves before the first check may have been in flight when the node stopped.
    wait(0, Infinity);
    return { cancel: () => timer.cancel() };
  }
}
