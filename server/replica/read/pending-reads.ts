/** This node's ReadIndex requests that the core has not answered yet. */
import { LogLogError } from '../../../proto/errors.js';

const readsMax = 65_536;

/** Leaves as many safe integers for the later ids. */
const firstIdMax = 2 ** 52;

interface PendingRead {
  readonly resolve: (offset: number) => void;
  readonly reject: (error: LogLogError) => void;
}

export class PendingReads {
  readonly #reads = new Map<number, PendingRead>();
  #lastId: number;

  /**
   * Ids start at the random number of the process. The leader may still answer a request from before a restart, and that
   * reply would be stale for a new request with the same id.
   */
  constructor(process: number) {
    this.#lastId = process % firstIdMax;
  }

  /** Resolves with the reply to the request that `ask` sends to the core. Throws RESOURCE_EXHAUSTED. */
  add(ask: (id: number) => void): Promise<number> {
    if (this.#reads.size >= readsMax) {
      throw new LogLogError('RESOURCE_EXHAUSTED', 'too many reads are waiting for a quorum', {
        limit: readsMax,
      });
    }
    const id = ++this.#lastId;
    const read = new Promise<number>((resolve, reject) => this.#reads.set(id, { resolve, reject }));
    ask(id);
    return read;
  }

  answer(id: number, offset: number | undefined): void {
    const read = this.#reads.get(id);
    this.#reads.delete(id);
    if (offset !== undefined) read?.resolve(offset);
    else read?.reject(new LogLogError('NO_LEADER', 'no leader is confirmed by a quorum'));
  }

  stop(): void {
    for (const { reject } of this.#reads.values()) {
      reject(new LogLogError('SHUTTING_DOWN', 'the node is shutting down'));
    }
    this.#reads.clear();
  }
}
