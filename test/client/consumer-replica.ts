/** One process of a consumer in a simulated cluster, with its own clock and connections. */
import type { Client } from '../../client/client.js';
import { createClient } from '../../client/client.js';
import type {
  LogConsumeOptions,
  LogDelivery,
  LogWorker,
} from '../../client/consume/consume-options.js';
import { deferred } from '../../common/call-scope.js';
import { ProcessClock } from '../../testing/process-clock.js';
import type { SimulatedCluster } from '../../testing/simulated-cluster.js';

export const cursor = 'mailer';

export class ConsumerReplica {
  readonly name: string;
  readonly clock: ProcessClock;
  readonly client: Client;
  /** Every attempt. */
  readonly deliveries: LogDelivery[] = [];
  readonly errors: unknown[] = [];
  readonly #cluster: SimulatedCluster;

  constructor(cluster: SimulatedCluster, name: string) {
    this.#cluster = cluster;
    this.name = name;
    this.clock = new ProcessClock(cluster.clock, 0);
    this.client = createClient({
      transport: cluster.clients.transport(name, this.clock),
      clock: this.clock,
      random: cluster.random,
      seeds: cluster.nodes.map(({ address }) => address),
      processName: name,
    });
  }

  get seen(): string[] {
    return this.deliveries.map(({ data }) => data.toString());
  }

  consume(
    handle: (delivery: LogDelivery) => unknown = () => {},
    options: LogConsumeOptions = {},
    log: Client = this.client,
  ): Promise<LogWorker> {
    const onError = (error: unknown): void => void this.errors.push(error);
    return log.consume(cursor, { onError, ...options }, (delivery) => {
      this.deliveries.push(delivery);
      return handle(delivery);
    });
  }

  /** Takes this long in the process's time, which a freeze or a crash stops. */
  work(durationMs: number): Promise<void> {
    const done = deferred<void>();
    this.clock.after(durationMs, () => done.resolve());
    return done.promise;
  }

  crash(): void {
    this.clock.end();
    this.#cluster.clients.leaveClient(this.name);
  }
}
