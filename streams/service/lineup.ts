/** Keeps a write that has to wait for something from being overtaken by the later writes to its stream. */
export class Lineup {
  /** By path, resolves when the last waiting write has started. */
  readonly #last = new Map<string, Promise<unknown>>();

  /** Whether a write can start at once. */
  isClear(path: string): boolean {
    return this.#last.size === 0 || !this.#last.has(path);
  }

  /** Calls `start` at once, unless earlier writes are waiting. */
  pass<Result>(path: string, start: () => Promise<Result>): Promise<Result> {
    return this.isClear(path) ? start() : this.after(path, Promise.resolve(), start);
  }

  /** Calls `start` when `ready` has resolved, and the earlier writes have started. */
  async after<Value, Result>(
    path: string,
    ready: Promise<Value>,
    start: (value: Value) => Promise<Result>,
  ): Promise<Result> {
    const started = Promise.allSettled([ready, this.#last.get(path)]).then(([readiness]) => {
      if (this.#last.get(path) === settled) this.#last.delete(path);
      if (readiness.status === 'rejected') throw readiness.reason;
      // In an object, so that the next write does not wait for the result.
      return { result: start(readiness.value) };
    });
    const settled: Promise<unknown> = started.catch(() => undefined);
    this.#last.set(path, settled);
    return (await started).result;
  }
}
