/** The topics of a gateway, with a limit on the waiting readers and workers. */
import { Topics } from '../../host/topics.js';
import { Rejected } from '../state/rejected.js';

/** The most live readers on this node. */
export const watchersMax = 20_000;

export function tooManyReaders(): Rejected {
  return new Rejected(
    'RESOURCE_EXHAUSTED',
    `this node has reached its limit of ${watchersMax} live readers; retry on another node`,
  );
}

export function shuttingDown(): Rejected {
  return new Rejected('CLOSED', 'this node is shutting down; retry on another node');
}

export class Watchers extends Topics {
  #isClosed = false;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  override subscribe(path: string, onChange: () => void): () => void {
    if (this.#isClosed) throw shuttingDown();
    if (this.size >= watchersMax) throw tooManyReaders();
    return super.subscribe(path, onChange);
  }

  override async wait(path: string, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    await super.wait(path, timeoutMs, signal);
    if (this.#isClosed) throw shuttingDown();
  }

  /** Ends all waits, and rejects new ones. */
  close(): void {
    this.#isClosed = true;
    this.notifyAll();
  }
}
