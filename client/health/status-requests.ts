/** Status requests, which time out only if their connection is silent. On a slow link, a reply waits behind other data. */
import { Scope, untilAborted } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { NodeStatus } from '../../proto/service.js';
import type { Connection } from '../transport/transport.js';

/** The interval at which a late reply is checked. */
export const checkMs = 250;

const silenceMsMax = 1000;

/** While one connection saturates the link, TCP can stall any of them for seconds. */
const congestedSilenceMsMax = 5000;

export class StatusRequests {
  readonly #clock: Clock;
  /** When a reply was last late although its connection was moving data. */
  #congestedMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isCongested(): boolean {
    return this.#clock.monotonicMs() - this.#congestedMs < congestedSilenceMsMax;
  }

  async send(
    address: string,
    connection: Connection,
    request: { clusterId?: string },
    closing: AbortSignal,
  ): Promise<NodeStatus> {
    const clock = this.#clock;
    const scope = new Scope(clock, `status of ${address}`, {}, closing);
    // What moves before the first check may have been in flight when the node stopped.
    const check = (silentMs: number, bytesBefore = Infinity): void => {
      const bytes = connection.transferredBytes?.() ?? 0;
      const nowMs = clock.monotonicMs();
      if (bytes > bytesBefore) [silentMs, this.#congestedMs] = [0, nowMs];
      if (silentMs < (this.isCongested ? congestedSilenceMsMax : silenceMsMax)) {
        timer = clock.after(checkMs, () => check(silentMs + checkMs, bytes));
      } else {
        const message = `status of ${address} timed out after ${silentMs} ms`;
        scope.abort(new LogLogError('DEADLINE', message));
      }
    };
    let timer = clock.after(checkMs, () => check(checkMs));
    try {
      return await untilAborted(connection.service.status(request, scope.signal), scope.signal);
    } finally {
      timer.cancel();
      scope.end();
    }
  }
}
