/** The counters with which the threads that serve HTTP for one node share its limits. */

export interface ThreadLimits {
  /** The index of this thread in the arrays that have an element for each. A thread writes only its own. */
  readonly thread: number;
  /** By thread; see http-memory.ts. */
  readonly usedBytes: Float64Array;
  readonly uploadedBytes: Float64Array;
  readonly pausedUploads: Float64Array;
  /** The two cells of the lock for the upload that may exceed the memory budget. */
  readonly exemption: Int32Array;
  /** Its one element counts the live readers of all threads. */
  readonly readers: Int32Array;
}

/** Returns the limits of each thread. */
export function createThreadLimits(threads: number): ThreadLimits[] {
  const byThread = (): Float64Array => new Float64Array(new SharedArrayBuffer(8 * threads));
  const cells = (count: number): Int32Array => new Int32Array(new SharedArrayBuffer(4 * count));
  const shared = {
    usedBytes: byThread(),
    uploadedBytes: byThread(),
    pausedUploads: byThread(),
    exemption: cells(2),
    readers: cells(1),
  };
  return Array.from({ length: threads }, (_, thread) => ({ ...shared, thread }));
}

/** A total to which each thread contributes. Without `byThread`, there is one thread. */
export class Total {
  readonly #byThread: Float64Array;
  readonly #thread: number;

  constructor(byThread: Float64Array = new Float64Array(1), thread = 0) {
    this.#byThread = byThread;
    this.#thread = thread;
  }

  get own(): number {
    return this.#byThread[this.#thread] ?? 0;
  }

  set own(value: number) {
    this.#byThread[this.#thread] = value;
  }

  get all(): number {
    let sum = 0;
    for (const value of this.#byThread) sum += value;
    return sum;
  }
}
