/** The consumers that are running. A shutdown and the closing of a client let them save their progress. */
import type { CallOptions } from '../../common/call-scope.js';
import { sharedAcrossCopies } from '../../proto/copies.js';
import type { Environment } from '../cluster/cluster-view.js';
import type { Attempt, Place, Source } from './source.js';

/** How long a shutdown or `close` waits for the current entries, as for running jobs. */
export const handlerWaitMsDefault = 30_000;

interface Consumer {
  readonly source: Pick<Source<Place, Attempt>, 'owner' | 'key' | 'cursor'>;
  readonly isAwaited: boolean;
  readonly ended: Promise<unknown>;
  stop(limits: CallOptions): Promise<unknown>;
}

export class RunningConsumers {
  isShuttingDown = false;
  readonly #consumers = new Set<Consumer>();

  add(consumer: Consumer): void {
    this.#consumers.add(consumer);
    void consumer.ended.then(() => this.#consumers.delete(consumer));
  }

  /** Stops the earlier workers of the same client and cursor. After a hot reload, they would keep using the old handler. */
  replaceWith(worker: Consumer): void {
    const { owner, key, cursor } = worker.source;
    for (const each of this.#consumers) {
      if (each === worker) return;
      const { source, isAwaited } = each;
      const isSame =
        source.owner === owner && source.key === key && source.cursor.name === cursor.name;
      if (isSame && !isAwaited) void each.stop({ timeoutMs: handlerWaitMsDefault });
    }
  }

  /** Ends every consumer after its current entry, and waits for its last save. */
  async shutDown(signal: AbortSignal): Promise<void> {
    this.isShuttingDown = true;
    const limits = { timeoutMs: handlerWaitMsDefault, signal };
    await Promise.all([...this.#consumers].map((consumer) => consumer.stop(limits)));
  }

  /** Like `shutDown`, for the consumers that `isOwn` selects. Returns undefined if there are none. */
  stop(timeoutMs: number, isOwn: (owner: object) => boolean): Promise<unknown> | undefined {
    const own = [...this.#consumers].filter(({ source }) => isOwn(source.owner));
    if (own.length === 0) return undefined;
    return Promise.all(own.map((consumer) => consumer.stop({ timeoutMs })));
  }
}

const byInstance = sharedAcrossCopies('consumers', () => new WeakMap<object, RunningConsumers>());

/** All clients of one instance of `open` share the result, including those of named logs. */
export function consumersOf({ localRelay, transport }: Environment): RunningConsumers {
  const instance = localRelay ?? transport;
  const consumers = byInstance.get(instance) ?? new RunningConsumers();
  byInstance.set(instance, consumers);
  return consumers;
}
