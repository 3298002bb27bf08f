/** LogLog nodes that each serve streams over HTTP. */
import type { NodePlan } from '../../cli/serve/local-cluster.js';
import {
  freeBasePort,
  LocalCluster,
  localHost,
  startTimeoutMs,
  untilLeader,
} from '../../cli/serve/local-cluster.js';
import { connect } from '../../index.js';
import type { Contender } from '../contender.js';
import { eventually } from '../servers.js';
import { streamsLoad } from './stream-load.js';
import { create } from './stream-requests.js';

export class StreamsCluster extends LocalCluster {
  /** The URL of each node's streams, the leader's first. */
  readonly roots: string[] = [];

  static async start(directory: string, count: number): Promise<StreamsCluster> {
    const basePort = await freeBasePort(count);
    const cluster = new StreamsCluster({
      directory,
      basePort,
      count,
      name: 'bench',
      logLevel: 'error',
    });
    try {
      await cluster.start();
      await using client = await connect(cluster.addresses);
      const { leader } = await untilLeader(client, startTimeoutMs);
      for (const node of cluster.nodes) {
        const root = `http://${streamsAddress(node)}/v1/stream`;
        await eventually([], () => create(new URL(`${root}/ready`)));
        if (node.id === leader) cluster.roots.unshift(root);
        else cluster.roots.push(root);
      }
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  override argumentsOf(node: NodePlan): string[] {
    return [...super.argumentsOf(node), '--streams', streamsAddress(node)];
  }

  /** The data is deleted next, so a clean shutdown would only take time. */
  override stop(): Promise<void> {
    this.kill();
    return super.stop();
  }
}

function streamsAddress({ address }: NodePlan): string {
  return `${localHost}:${Number(address.split(':')[1]) + 2}`;
}

export const loglogStreams: Contender = {
  name: 'loglog',
  notes:
    '`loglog serve --streams` on every node. Connections are spread evenly over the nodes; a single connection goes to the leader, and the SSE reader to a follower.',
  version: async () => 'this checkout',
  async start(directory) {
    const cluster = await StreamsCluster.start(directory, 3);
    return {
      prepare: (workload) => streamsLoad(cluster.roots, workload),
      stop: () => cluster.stop(),
    };
  },
};
