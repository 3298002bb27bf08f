/** Limits the long polls in flight, so that writes still find a free call. Further callers poll. */
export class WaitBudget {
  #left: number;

  constructor(waitsMax: number) {
    this.#left = waitsMax;
  }

  /** Without `canWait`, the call must return at once. */
  run<Result>(call: (canWait: boolean) => Promise<Result>): Promise<Result> {
    if (this.#left === 0) return call(false);
    this.#left -= 1;
    return call(true).finally(() => (this.#left += 1));
  }
}
