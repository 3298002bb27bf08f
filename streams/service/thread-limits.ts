/** How the threads that serve HTTP for one node share its limits. */

/** The key of a `ThreadLimits` in the options of `Streams.open`. It is not public API. */
export const threadLimits: unique symbol = Symbol('thread limits');

export interface ThreadLimits {
  /** Each thread has an equal part of the memory for bodies and responses. */
  readonly threads: number;
  /** The two cells of the lock for the upload that may exceed that memory. */
  readonly exemption: Int32Array;
  /** Its one element counts the live readers of all threads. */
  readonly readers: Int32Array;
}
