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
  #closedBy: Error | undefined;

  get isClosed(): boolean {
    return this.#closedBy !== undefined;
  }

  override subscribe(path: string, onChange: () => void): () => void {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    if (this.size >= watchersMax) throw tooManyReaders();
    return super.subscribe(path, onChange);
  }

  override async wait(path: string, timeoutMs: number, signal?: AbortSignal): Promise<void> {
    await super.wait(path, timeoutMs, signal);
    if (this.#closedBy !== undefined) throw this.#closedBy;
  }

  /** Rejects all waits, and later ones, with the first reason. */
  close(reason: Error = shuttingDown()): void {
    this.#closedBy ??= reason;
    this.notifyAll();
  }
}
