/** The cluster of one cell of the table, before and after its way back. */
import type { Client } from '../../../client/client.js';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { clockSkewMsMax, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { firstSeed } from '../../support/seeds.js';
import type { Kind } from './kind.js';
import type { GoBack, WayBack } from './ways-back.js';

export interface Variant {
  readonly sizes: 'equal' | 'varied';
  readonly size: number;
}

type Writer = Pick<Kind, 'host' | 'reliesOnClock' | 'write'>;

export class Scene {
  readonly way: WayBack;
  /** The application's. It is replaced whenever the nodes may have restarted. */
  client: Client;
  readonly #writer: Writer;
  readonly #variant: Variant;
  #cluster: SimulatedCluster;
  /** The clocks of the processes whose machines have been opened. */
  readonly #hosting = new WeakSet<object>();
  #clients = 0;

  static async start(writer: Writer, way: WayBack, variant: Variant): Promise<Scene> {
    const cluster = await SimulatedCluster.start({ seed: firstSeed, size: variant.size });
    const scene = new Scene(writer, way, variant, cluster);
    await scene.#host();
    return scene;
  }

  private constructor(writer: Writer, way: WayBack, variant: Variant, cluster: SimulatedCluster) {
    this.#writer = writer;
    this.way = way;
    this.#variant = variant;
    this.#cluster = cluster;
    this.client = this.newClient();
  }

  newClient(): Client {
    return this.#cluster.client(`client ${(this.#clients += 1)}`);
  }

  run<Result>(work: Promise<Result>): Promise<Result> {
    return this.#cluster.clock.run(work);
  }

  sleep(durationMs: number): Promise<void> {
    return this.run(this.#cluster.sleep(durationMs));
  }

  textsOf(phase: 'kept' | 'lost' | 'anew', count: number): string[] {
    const step = this.#variant.sizes === 'equal' ? 0 : { kept: 3, lost: 7, anew: 12 }[phase];
    return Array.from({ length: count }, (_, i) => `${phase}${i}${'.'.repeat(step * (i + 1))}`);
  }

  write(texts: readonly string[]): Promise<unknown[]> {
    return this.run(this.#writer.write(this.client, texts));
  }

  /** The result loses what is written from now on. */
  async prepare(): Promise<() => Promise<void>> {
    await this.run(this.client.close());
    await this.#cluster.settled();
    const options = { seed: firstSeed, size: this.#variant.size };
    const goBack: GoBack = await this.way.prepare(this.#cluster, options);
    await this.#resume();
    return async () => {
      await this.run(this.client.close());
      if (this.#writer.reliesOnClock) await this.sleep(clockSkewMsMax);
      this.#cluster = await goBack();
      await this.#resume();
    };
  }

  async close(): Promise<void> {
    await this.run(this.client.close());
    await this.#cluster.close();
  }

  async #resume(): Promise<void> {
    await this.#host();
    this.client = this.newClient();
  }

  async #host(): Promise<void> {
    const { host } = this.#writer;
    if (host === undefined) return;
    const { nodes, clients, random } = this.#cluster;
    const started = nodes.filter((node) => node.isRunning && !this.#hosting.has(node.clock));
    const opening = started.map(({ id, clock, address, service }) => {
      this.#hosting.add(clock);
      const name = `host ${(this.#clients += 1)}`;
      const client = (): Client =>
        createClient({
          transport: clients.transport(name, clock),
          clock,
          random,
          seeds: [address],
          localNode: id,
        });
      const node = { id, client, [internal]: service.relays };
      return host(node);
    });
    await this.run(Promise.all(opening));
  }
}
