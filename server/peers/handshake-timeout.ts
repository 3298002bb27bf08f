/** How long a handshake may take. It adapts, so that an overloaded host delays a connection but cannot prevent it. */

/** The longest timeout, as a multiple of the shortest. */
const growthMax = 8;

export class HandshakeTimeout {
  readonly #msMin: number;
  #ms: number;

  constructor(msMin: number) {
    this.#msMin = msMin;
    this.#ms = msMin;
  }

  get ms(): number {
    return this.#ms;
  }

  expired(): void {
    this.#ms = Math.min(2 * this.#ms, growthMax * this.#msMin);
  }

  /** The timeout shrinks to twice what was needed. */
  completed(durationMs: number): void {
    this.#ms = Math.max(this.#msMin, Math.min(this.#ms, Math.ceil(2 * durationMs)));
  }
}
