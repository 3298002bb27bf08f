/**
 * Requests the linearizable end of the log for a machine's barrier. The machine's own node is asked first, because a
 * follower needs one round trip over its peer link, while a call to the leader needs two.
 *
 * That request has no signal, timer or retry of its own. If it fails or is late, `Client.end` takes over.
 */
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import type { EndReply } from '../proto/service.js';

/** After this long without a reply from the own node, the leader is asked too. */
export const ownNodeWaitMs = 100;

interface OwnRequest {
  readonly startMs: number;
  /** Undefined once it has been called. */
  askLeader: (() => void) | undefined;
}

export class EndRequests {
  readonly #client: Client;
  readonly #node: string | undefined;
  readonly #signal: AbortSignal;
  /** The request that the own node has not answered. A node that hangs is sent no second one. */
  #pending: OwnRequest | undefined;
  /** The request for which the running timer was set. Consecutive requests share that timer. */
  #timed: OwnRequest | undefined;

  /** `signal` is aborted when the machine is closed. */
  constructor(client: Client, node: string | undefined, signal: AbortSignal) {
    this.#client = client;
    this.#node = node;
    this.#signal = signal;
  }

  ask(): Promise<EndReply> {
    const client = this.#client;
    const node = this.#node;
    const { view } = client[internal];
    const isUsable = node !== undefined && this.#pending === undefined && !view.health.avoids(node);
    const service = isUsable ? view.findService(node) : undefined;
    if (service === undefined) return client.end();
    return new Promise((resolve, reject) => {
      const reply = service.end({ linearizable: true, ...view.identity() }, this.#signal);
      const request: OwnRequest = {
        startMs: client.environment.clock.monotonicMs(),
        askLeader: () => {
          request.askLeader = undefined;
          client.end().then(resolve, reject);
        },
      };
      this.#pending = request;
      if (this.#timed === undefined) this.#checkAfter(ownNodeWaitMs);
      reply.then(
        (end) => {
          this.#pending = undefined;
          resolve(end);
        },
        () => {
          this.#pending = undefined;
          request.askLeader?.();
        },
      );
    });
  }

  #checkAfter(delayMs: number): void {
    const { clock, backgroundTimers = clock } = this.#client.environment;
    this.#timed = this.#pending;
    backgroundTimers.after(delayMs, this.#check);
  }

  /** A field, because a background timer holds its callback weakly. */
  readonly #check = (): void => {
    const [request, timed] = [this.#pending, this.#timed];
    this.#timed = undefined;
    if (request === undefined) return;
    const nowMs = this.#client.environment.clock.monotonicMs();
    if (request === timed) request.askLeader?.();
    else this.#checkAfter(Math.max(0, request.startMs + ownNodeWaitMs - nowMs));
  };
}
