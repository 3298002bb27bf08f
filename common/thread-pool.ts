/**
 * Decides where a file operation runs: in libuv's thread pool, or synchronously in the calling thread.
 *
 * All threads of a process share that pool, so an application's `scrypt` calls or DNS lookups can occupy it for seconds.
 * A queued operation cannot be withdrawn. A thread that has called `avoidBusyPool` therefore first sends the pool a probe,
 * and runs the operation itself unless that returns promptly. It also makes small writes itself while the disk is fast,
 * which saves two wake-ups each. Any other thread always uses the pool.
 */
import { randomFill } from 'node:crypto';

/** The pool counts as busy while a probe has been waiting for longer. */
const probeMsMax = 10;

const smallWriteBytesMax = 64 * 2 ** 10;

/** If direct writes take longer on average, they would delay reads, and the pool is used for `slowDiskMs`. */
const directWriteMsMax = 2;
const slowDiskMs = 1000;

/** The weight of the latest write in that average. */
const averageWeight = 1 / 8;

export interface FileOperation<Result> {
  readonly pooled: () => Promise<Result>;
  readonly direct: () => Result;
}

class PoolAvoidance {
  /** Resolves with whether the pool has responded in time. Set until it has responded at all. */
  #probe: Promise<boolean> | undefined;
  /** The small writes that have been requested in this turn of the event loop. */
  #turn: { writes: number; readonly ended: Promise<void> } | undefined;
  #averageWriteMs = 0;
  #slowUntilMs = 0;

  async run<Result>({ pooled, direct }: FileOperation<Result>): Promise<Result> {
    return (await (this.#probe ??= this.#sendProbe())) ? pooled() : direct();
  }

  /** Requests that have already arrived are read first. Writes to several files use the pool, which overlaps their syncs. */
  async write<Result>(operation: FileOperation<Result>, bytes: number): Promise<Result> {
    if (bytes > smallWriteBytesMax || performance.now() < this.#slowUntilMs)
      return this.run(operation);
    const turn = (this.#turn ??= {
      writes: 0,
      ended: new Promise((resolve) => setImmediate(resolve)),
    });
    turn.writes += 1;
    await turn.ended;
    if (this.#turn === turn) this.#turn = undefined;
    if (turn.writes > 1) return this.run(operation);
    const startMs = performance.now();
    const result = operation.direct();
    const endMs = performance.now();
    // One outlier must not count as a slow disk for long.
    const tookMs = Math.min(endMs - startMs, 4 * directWriteMsMax);
    this.#averageWriteMs += averageWeight * (tookMs - this.#averageWriteMs);
    if (Math.min(this.#averageWriteMs, tookMs) > directWriteMsMax)
      this.#slowUntilMs = endMs + slowDiskMs;
    return result;
  }

  #sendProbe(): Promise<boolean> {
    return new Promise((resolve) => {
      // After a long turn, timers run before the event loop sees that the probe has returned.
      const timer = setTimeout(() => setImmediate(resolve, false), probeMsMax);
      randomFill(new Uint8Array(1), () => {
        clearTimeout(timer);
        this.#probe = undefined;
        resolve(true);
      });
    });
  }
}

/** Each thread loads its own instance of this module. */
let avoidance: PoolAvoidance | undefined;
let isDedicated = false;

/** Declares that this thread runs one node and no application. */
export function dedicateThread(): void {
  isDedicated = true;
}

/** Has an effect only in a dedicated thread. */
export function avoidBusyPool(): void {
  if (isDedicated) avoidance ??= new PoolAvoidance();
}

export function avoidsBusyPool(): boolean {
  return avoidance !== undefined;
}

export function runFileOperation<Result>(operation: FileOperation<Result>): Promise<Result> {
  return avoidance?.run(operation) ?? operation.pooled();
}

export function runWrite<Result>(operation: FileOperation<Result>, bytes: number): Promise<Result> {
  return avoidance?.write(operation, bytes) ?? operation.pooled();
}
