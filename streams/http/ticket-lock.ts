/** A lock that threads receive in the order of their first attempts. It never blocks, so a thread that has tried must keep trying. */

const [nextAt, servedAt] = [0, 1];

export class TicketLock {
  readonly #cells: Int32Array;
  #ticket: number | undefined;

  /** Each thread has its own instance on the same two cells. */
  constructor(cells: Int32Array = new Int32Array(2)) {
    this.#cells = cells;
  }

  /** Whether this thread holds the lock, or has a place in its queue. */
  get hasTicket(): boolean {
    return this.#ticket !== undefined;
  }

  tryAcquire(): boolean {
    this.#ticket ??= Atomics.add(this.#cells, nextAt, 1);
    return Atomics.load(this.#cells, servedAt) === this.#ticket;
  }

  release(): void {
    this.#ticket = undefined;
    Atomics.add(this.#cells, servedAt, 1);
  }
}
