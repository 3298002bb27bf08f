/** Limits concurrent work. Further calls wait in FIFO order, and are rejected when the queue is full. */
export class Semaphore {
  readonly #queue: (() => void)[] = [];
  readonly #waitingMax: number;
  readonly #overloaded: () => Error;
  #free: number;

  constructor(runningMax: number, waitingMax: number, overloaded: () => Error) {
    this.#free = runningMax;
    this.#waitingMax = waitingMax;
    this.#overloaded = overloaded;
  }

  async run<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#queue.length >= this.#waitingMax) throw this.#overloaded();
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#queue.push(resolve));
    try {
      return await work();
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#free += 1;
      else next();
    }
  }
}
