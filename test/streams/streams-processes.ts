/** A cluster of `loglog serve --streams` processes. Each has a port of its own for streams. */
import { rm } from 'node:fs/promises';
import type { NodePlan } from '../../cli/serve/local-cluster.js';
import { localHost } from '../../cli/serve/local-cluster.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';

/** Above the port for clients. */
const streamsPort = 2;

export class StreamsProcesses extends ProcessCluster {
  override argumentsOf(node: NodePlan): string[] {
    return [...super.argumentsOf(node), '--streams', streamsAddress(node)];
  }

  override async start(): Promise<void> {
    await Promise.all(this.ids.map((id) => this.restart(id)));
  }

  /** Resolves when the node has every stream. */
  override async restart(id: string): Promise<void> {
    await super.restart(id);
    await until(`the streams of ${id}`, () =>
      fetch(this.url(id, 'missing'), { method: 'HEAD' }).then(
        ({ status }) => status === 404,
        () => false,
      ),
    );
  }

  url(id: string, stream: string): string {
    return `http://${streamsAddress(this.process(id).plan)}/v1/stream/${stream}`;
  }

  /** Deletes the data directory of a stopped node. */
  async wipe(id: string): Promise<void> {
    await rm(this.process(id).plan.directory, { recursive: true });
  }
}

function streamsAddress({ address }: NodePlan): string {
  return `${localHost}:${Number(address.split(':')[1]) + streamsPort}`;
}
