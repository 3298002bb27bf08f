/** The reads with `cursor` that are in progress. A shutdown and the closing of a client let them save their progress. */
import type { Limits } from '../../common/call-scope.js';
import { withinLimits } from '../../common/call-scope.js';
import { sharedAcrossCopies } from '../../proto/copies.js';
import type { ClusterView, Environment } from '../cluster/cluster-view.js';
import type { Consumer } from './consumer.js';

/** How long a shutdown waits for the current entries, as it does for running jobs. */
const shutdownMsMax = 30_000;

export class RunningConsumers {
  isShuttingDown = false;
  readonly #clock: Environment['clock'];
  readonly #consumers = new Set<Consumer>();

  constructor(clock: Environment['clock']) {
    this.#clock = clock;
  }

  add(consumer: Consumer): void {
    this.#consumers.add(consumer);
    void consumer.ended.then(() => this.#consumers.delete(consumer));
  }

  /** Ends every loop after its current entry, and waits for its last save. Never rejects. */
  async shutDown(signal: AbortSignal): Promise<void> {
    this.isShuttingDown = true;
    const limits = { timeoutMs: shutdownMsMax, signal };
    await this.#stop([...this.#consumers], limits, ({ ended }) => ended);
  }

  /** Saves the progress of one client's loops. It cannot wait for their current entries: a loop may be the caller. */
  async close(cluster: ClusterView, timeoutMs: number): Promise<void> {
    const own = [...this.#consumers].filter((consumer) => consumer.cluster === cluster);
    await this.#stop(own, { timeoutMs }, (consumer) => consumer.finish());
  }

  async #stop(
    consumers: readonly Consumer[],
    limits: Limits,
    wait: (consumer: Consumer) => Promise<void>,
  ): Promise<void> {
    if (consumers.length === 0) return;
    for (const consumer of consumers) consumer.stop();
    const settled = Promise.allSettled(consumers.map(wait));
    // Each consumer reports its own failure.
    await withinLimits(this.#clock, 'stopping consumers', limits, () => settled).catch(() => {});
  }
}

const byInstance = sharedAcrossCopies(
  'running consumers',
  () => new WeakMap<object, RunningConsumers>(),
);

/** All clients of one instance of `open` share the result, including those of named logs. */
export function consumersOf({ localRelay, transport, clock }: Environment): RunningConsumers {
  const instance = localRelay ?? transport;
  const consumers = byInstance.get(instance) ?? new RunningConsumers(clock);
  byInstance.set(instance, consumers);
  return consumers;
}
