/**
 * Decides when an impairment ends the readiness of a replica. Clients avoid an impaired node at once, because that is
 * cheap. A load balancer must not drop every node for an election or a burst of writes.
 */
import type { Impairment } from '../../../proto/node-status.js';
import { electionTicks } from '../create-raft.js';
import type { SelfCheck } from './self-check.js';

/** Allows for an election with one split vote. */
const graceElections = 4;
const graceMsMin = 4000;

export class Readiness {
  readonly #selfCheck: Pick<SelfCheck, 'impairment'>;
  readonly #isDiskFull: () => boolean;
  readonly #graceTicks: number;
  #impairedTicks = 0;
  #hasBeenReady = false;

  constructor(
    selfCheck: Pick<SelfCheck, 'impairment'>,
    electionTimeoutMs: number,
    isDiskFull: () => boolean,
  ) {
    this.#selfCheck = selfCheck;
    this.#isDiskFull = isDiskFull;
    this.#graceTicks = electionTicks * Math.max(graceElections, graceMsMin / electionTimeoutMs);
  }

  /** A replica that has not been ready since it was opened gets no grace period. */
  get fault(): Impairment | undefined {
    return this.#hasBeenReady ? this.lastingFault : this.#impairment;
  }

  get lastingFault(): Impairment | undefined {
    return this.#impairedTicks < this.#graceTicks ? undefined : this.#impairment;
  }

  tick(): void {
    this.#impairedTicks = this.#impairment === undefined ? 0 : this.#impairedTicks + 1;
    this.#hasBeenReady ||= this.#impairedTicks === 0;
  }

  /** A replica with a full disk falls behind, but stays ready for reads and trims. */
  get #impairment(): Impairment | undefined {
    const { impairment } = this.#selfCheck;
    return impairment?.kind === 'behind' && this.#isDiskFull() ? undefined : impairment;
  }
}
