/** A simulated cluster as its operator sees it: nodes with flags and streams, archive locations, and `loglog status`. */
import { AssertionError } from 'node:assert';
import type { Client } from '../../../client/client.js';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import type { NodeOptions } from '../../../index.js';
import { Machine, Streams } from '../../../index.js';
import type { MemoryObjectStore } from '../../../testing/memory-object-store.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import type { LedgerCluster } from '../../support/ledger.js';
import type { StatusReport } from '../../support/status-report.js';
import { statusReport } from '../../support/status-report.js';

export const retainBytes = 64 * 1024;

export const voters = ['n1', 'n2', 'n3'];
export const learner = 'n4';

export type Flags = Partial<NodeOptions>;

// A log is evicted only up to its latest snapshot, and streams have no option for their frequency.
const openMachine = Machine.open.bind(Machine);
Machine.open = (log, options) => openMachine(log, { ...options, snapshotBytes: retainBytes });

export class Site {
  readonly cluster: SimulatedCluster;
  /** What the configuration of every node is supposed to be. */
  flags: Flags;
  /** The cluster as the ledger uses it. Each request comes from a new process. */
  readonly application: LedgerCluster = {
    insist: (work) =>
      this.insist(async (client) =>
        work({ client, streams: await Streams.open(client, { replica: false }) }),
      ),
  };
  readonly #gateways = new Map<string, Promise<Streams>>();
  #processCount = 0;

  constructor(seed: number, archive: string) {
    this.cluster = new SimulatedCluster({ seed, spares: 1, archiveDeleteDelayMs: 5000 });
    this.flags = { archive, archiveIntervalMs: 1000, retainBytes };
  }

  get url(): string {
    return this.flags.archive ?? '';
  }

  get ids(): string[] {
    return this.cluster.nodes.map(({ id }) => id);
  }

  /** The stores of the default log and of all named logs. */
  storesAt(url: string): MemoryObjectStore[] {
    return [...this.cluster.objectStores.values()].filter(
      (store) => store.url === url || store.url.startsWith(`${url}/`),
    );
  }

  /** Streams open in the background, because they need a quorum. */
  async start(id: string, flags: Flags = this.flags): Promise<void> {
    const node = this.cluster.node(id);
    await node.start(flags);
    const { clock, address, service } = node;
    const { clients, random } = this.cluster;
    const transport = () => clients.transport(`gateway ${id}`, clock);
    const client = () =>
      createClient({ transport: transport(), clock, random, seeds: [address], localNode: id });
    const register = service.relays.register.bind(service.relays);
    const embedded = { id, client, [internal]: { register } };
    const opening = Streams.open(embedded, { hotBytes: 1000 });
    opening.catch(() => undefined);
    this.#gateways.set(id, opening);
  }

  kill(id: string): void {
    if (this.cluster.node(id).isRunning) this.cluster.node(id).kill();
    this.cluster.clients.leaveClient(`gateway ${id}`);
    this.#gateways.delete(id);
  }

  async restart(id: string, flags: Flags = this.flags): Promise<void> {
    await this.cluster.node(id).stop();
    this.kill(id);
    await this.start(id, flags);
    await this.cluster.sleep(1500);
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.cluster.nodes.map((node) => node.stop()));
    for (const id of this.ids) this.kill(id);
  }

  async startAll(): Promise<void> {
    await Promise.all(this.ids.map((id) => this.start(id)));
  }

  /** Waits until the nodes serve streams, and throws if one cannot. */
  async serving(): Promise<void> {
    await Promise.all(this.#gateways.values());
  }

  /** Runs `work` in a new process, which knows nothing of earlier histories. */
  async command<Value>(work: (client: Client) => Promise<Value>): Promise<Value> {
    const name = `command ${(this.#processCount += 1)}`;
    const clock = new ProcessClock(this.cluster.clock, 0);
    try {
      return await work(this.cluster.client(name, clock));
    } finally {
      clock.end();
      this.cluster.clients.leaveClient(name);
    }
  }

  /** Retries a command until it succeeds. A failed assertion is final. */
  async insist<Value>(work: (client: Client) => Promise<Value>): Promise<Value> {
    for (let attempt = 1; attempt < 20; attempt += 1) {
      try {
        return await this.command(work);
      } catch (error) {
        if (error instanceof AssertionError) throw error;
        await this.cluster.sleep(2000);
      }
    }
    return this.command(work);
  }

  status(): Promise<StatusReport> {
    return this.insist((client) => statusReport(client, 3000));
  }

  /** Throws with the last status if none is accepted within three minutes. */
  async statusWith(isWanted: (report: StatusReport) => boolean): Promise<StatusReport> {
    const endMs = this.cluster.clock.monotonicMs() + 180_000;
    for (;;) {
      const report = await this.status();
      if (isWanted(report)) return report;
      if (this.cluster.clock.monotonicMs() > endMs) throw new Error(`stuck at:\n${report.text}`);
      await this.cluster.sleep(1000);
    }
  }
}
