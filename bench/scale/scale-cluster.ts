/** LogLog as anybody starts it, with as many nodes as wanted, each of which can be started again. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  freeBasePort,
  hasLeader,
  LocalCluster,
  untilStatus,
} from '../../cli/serve/local-cluster.js';
import type { Client, ClusterStatus, ReachableNode } from '../../index.js';
import { connect } from '../../index.js';

const waitTimeoutMs = 60_000;
const pollMs = 10;

export class ScaleCluster {
  readonly client: Client;
  readonly #cluster: LocalCluster;

  private constructor(client: Client, cluster: LocalCluster) {
    this.client = client;
    this.#cluster = cluster;
  }

  /** An empty one; `flags` are further ones of `serve`. */
  static async start(
    directory: string,
    count: number,
    flags: readonly string[] = [],
  ): Promise<ScaleCluster> {
    const basePort = await freeBasePort(count);
    const cluster = new LocalCluster({
      directory,
      basePort,
      count,
      flags,
      name: 'bench-scale',
      logLevel: 'error',
    });
    try {
      await cluster.start();
      const client = await connect(cluster.addresses);
      await untilStatus(client, isWhole, { timeoutMs: waitTimeoutMs, what: 'starting all nodes' });
      return new ScaleCluster(client, cluster);
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  /** Milliseconds from the start of a node that has been stopped until it has all that is committed. */
  async restart(id: string, how: 'stopped' | 'killed'): Promise<number> {
    const server = this.#cluster.processes.get(id);
    if (how === 'killed') await server?.kill();
    else await server?.stop();
    const { end } = await this.client.end();
    const beganMs = performance.now();
    await this.#cluster.restart(id);
    await this.#until((nodes) => nodes.some((node) => node.id === id && node.commitOffset >= end));
    return performance.now() - beganMs;
  }

  async status(): Promise<readonly ReachableNode[]> {
    const { nodes } = await this.client.status();
    return nodes.filter((node) => node.reachable);
  }

  get addresses(): readonly string[] {
    return this.#cluster.addresses;
  }

  async follower(): Promise<string> {
    const follower = (await this.status()).find(({ role }) => role === 'follower');
    if (follower === undefined) throw new Error('the cluster has no follower');
    return follower.id;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async stop(): Promise<void> {
    try {
      await this.client.close({ timeoutMs: 1 });
    } finally {
      this.#cluster.kill();
      await this.#cluster.stop();
    }
  }

  async #until(isWanted: (nodes: readonly ReachableNode[]) => boolean): Promise<void> {
    const deadlineMs = performance.now() + waitTimeoutMs;
    while (!isWanted(await this.status())) {
      if (performance.now() > deadlineMs) throw new Error('a node has not caught up in time');
      await sleep(pollMs);
    }
  }
}

function isWhole(status: ClusterStatus): boolean {
  return hasLeader(status) && status.nodes.every(({ reachable }) => reachable);
}
