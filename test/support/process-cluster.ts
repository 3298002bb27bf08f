/** Clusters of `loglog serve` processes, to be killed, paused and started again. */
import type { Test } from 'tap';
import type { LocalClusterOptions, NodeProcess } from '../../cli/serve/local-cluster.js';
import {
  firstPortInUse,
  hasLeader,
  LocalCluster,
  untilStatus,
} from '../../cli/serve/local-cluster.js';
import type { Client } from '../../index.js';
import { peakResidentBytes } from './peak-memory.js';
import { freeBasePort } from './ports.js';
import { loglogProgram } from './program.js';
import { temporaryDirectory } from './temporary.js';

/** What is waited for comes at once, or on a busy machine late. */
const timeoutMs = 60_000;

export class ProcessCluster extends LocalCluster {
  /** Serves until the end of the test; `flags` are further ones of `serve`. */
  static async start<Cluster extends ProcessCluster>(
    this: new (options: LocalClusterOptions) => Cluster,
    t: Pick<Test, 'teardown'>,
    count: number,
    flags: readonly string[] = [],
  ): Promise<Cluster> {
    const cluster = (await ProcessCluster.plan.call(this, t, count, flags)) as Cluster;
    await cluster.start();
    return cluster;
  }

  /** Nodes that do not run yet. */
  static async plan<Cluster extends ProcessCluster>(
    this: new (options: LocalClusterOptions) => Cluster,
    t: Pick<Test, 'teardown'>,
    count: number,
    flags: readonly string[] = [],
  ): Promise<Cluster> {
    const basePort = await freeBasePort(count);
    const directory = await temporaryDirectory(t, () => {
      cluster.kill();
      return cluster.stop();
    });
    const common = { name: 'test', logLevel: 'error' } as const;
    const founders = [1, 3, 5, 7].includes(count) ? count : 3;
    const cluster = new this({ ...common, founders, directory, basePort, count, flags });
    return cluster;
  }

  override start(program = loglogProgram): Promise<void> {
    return super.start(program);
  }

  override async restart(id: string, program = loglogProgram): Promise<void> {
    try {
      await super.restart(id, program);
    } catch (cause) {
      const clientPort = Number(this.process(id).plan.address.split(':')[1]);
      const taken = await firstPortInUse(clientPort, 1);
      if (taken === undefined) throw cause;
      throw new Error(`another process has taken port ${taken} of node ${id}`, { cause });
    }
  }

  get ids(): string[] {
    return this.nodes.map(({ id }) => id);
  }

  process(id: string): NodeProcess {
    const found = this.processes.get(id);
    if (found === undefined) throw new Error(`there is no node ${id}`);
    return found;
  }

  /** Resolves when they have ended. */
  async killNodes(ids: readonly string[]): Promise<void> {
    for (const id of ids) this.process(id).signal('SIGKILL');
    await Promise.all(ids.map((id) => this.process(id).ended));
  }

  async leader(client: Client): Promise<string> {
    const { leader } = await untilStatus(client, hasLeader, { timeoutMs, what: 'an election' });
    return leader ?? '';
  }

  /** Waits until every node has committed the same. */
  async settled(client: Client): Promise<void> {
    const what = 'equal commit offsets';
    await untilStatus(
      client,
      ({ nodes }) => {
        const states = nodes.map((node) => node.reachable && `${node.commitOffset} ${node.chain}`);
        return !states.includes(false) && new Set(states).size === 1;
      },
      { timeoutMs, what },
    );
  }

  /** The most resident memory that a node's process has had, from the system. */
  async residentBytesPeak(id: string): Promise<number> {
    return peakResidentBytes(this.process(id).processId);
  }
}
