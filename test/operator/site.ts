/** A simulated cluster as its operator sees it: nodes with flags and streams, archive locations, and `loglog status`. */
import { checkLogs } from '../../cli/commands/status/cluster-check.js';
import { problemIn, statusLines } from '../../cli/commands/status/status-report.js';
import type { Client } from '../../client/client.js';
import { createClient } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { archiveIn } from '../../console/backend/checks/log-checks.js';
import type { NodeOptions } from '../../index.js';
import { Machine, Streams } from '../../index.js';
import type { MemoryObjectStore } from '../../testing/memory-object-store.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

export const retainBytes = 64 * 1024;

export const voters = ['n1', 'n2', 'n3'];
export const learner = 'n4';

export type Flags = Partial<NodeOptions>;

// A log is evicted only up to its latest snapshot, and streams have no option for their frequency.
const openMachine = Machine.open.bind(Machine);
Machine.open = (log, options) => openMachine(log, { ...options, snapshotBytes: retainBytes });

export interface Report {
  /** The exit status of `loglog status` is 0. */
  readonly isClean: boolean;
  readonly text: string;
  readonly lineage: number | undefined;
  readonly url: string | undefined;
  /** By log; the default log has an empty name. */
  readonly archivedOffsets: ReadonlyMap<string, number>;
}

export class Site {
  readonly cluster: SimulatedCluster;
  /** What the configuration of every node is supposed to be. */
  flags: Flags;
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

  /** Of the default log and all named logs. */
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

  /** Repeats a command until it succeeds. */
  async insist<Value>(work: (client: Client) => Promise<Value>): Promise<Value> {
    for (let attempt = 1; attempt < 20; attempt += 1) {
      try {
        return await this.command(work);
      } catch {
        await this.cluster.sleep(2000);
      }
    }
    return this.command(work);
  }

  status(): Promise<Report> {
    return this.insist(async (client) => {
      const status = await client.status({ timeoutMs: 3000 });
      const logs = await checkLogs(client, status, 3000);
      const archives = [
        ['', archiveIn(status)] as const,
        ...logs.logs.map(({ log, archive }) => [log.name, archive] as const),
      ];
      return {
        isClean: problemIn(status, logs) === undefined,
        text: statusLines(status, logs).join('\n'),
        lineage: status.nodes.find((node) => node.reachable)?.lineage,
        url: archiveIn(status)?.url,
        archivedOffsets: new Map(archives.map(([name, each]) => [name, each?.archivedOffset ?? 0])),
      };
    });
  }

  /** Throws with the last status if none is accepted within three minutes. */
  async statusWith(isWanted: (report: Report) => boolean): Promise<Report> {
    const endMs = this.cluster.clock.monotonicMs() + 180_000;
    for (;;) {
      const report = await this.status();
      if (isWanted(report)) return report;
      if (this.cluster.clock.monotonicMs() > endMs) throw new Error(`stuck at:\n${report.text}`);
      await this.cluster.sleep(1000);
    }
  }
}
