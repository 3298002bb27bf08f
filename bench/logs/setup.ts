/** Clusters with many logs, and one way to append to each. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { freeBasePort } from '../../cli/serve/local-cluster.js';
import type { NodePlan } from '../../cli/serve/local-cluster.js';
import { connect } from '../../index.js';
import { current, loglog } from '../../test/compat/releases.js';
import { ProcessCluster } from '../../test/support/process-cluster.js';
import type { Scope } from '../archive/setup.js';

export interface Shape {
  readonly nodes: number;
  readonly logs: number;
  readonly entryBytes: number;
}

export interface Site {
  readonly cluster: ProcessCluster;
  /** `share`, from 0 up to 1, selects the log or stream. */
  readonly append: (share: number) => Promise<unknown>;
}

const streamCount = 720;

export async function startLogs(scope: Scope, { nodes, logs, entryBytes }: Shape): Promise<Site> {
  const cluster = await ProcessCluster.start(scope, nodes);
  const client = await connect(cluster.addresses);
  scope.teardown(() => client.close({ timeoutMs: 1000 }).catch(() => undefined));
  const names = Array.from({ length: logs }, (_, index) => `log-${index}`);
  for (const name of names) await client.logs.create(name);
  const clients = names.map((name) => client.log(name));
  const entry = randomBytes(entryBytes);
  return { cluster, append: async (share) => clients[Math.floor(share * logs)]?.append(entry) };
}

export class GatewayCluster extends ProcessCluster {
  streamsPort = 0;

  gatewayOf(index: number): string {
    return `127.0.0.1:${this.streamsPort + 10 * index}`;
  }

  override argumentsOf(node: NodePlan): string[] {
    return [...super.argumentsOf(node), '--streams', this.gatewayOf(this.ids.indexOf(node.id))];
  }
}

/** Each request goes to a random node, so that forwarding is part of the cost. */
export async function startShards(scope: Scope, { nodes, logs, entryBytes }: Shape): Promise<Site> {
  const cluster = await GatewayCluster.plan(scope, nodes);
  cluster.streamsPort = await freeBasePort(nodes);
  await cluster.start();
  await loglog(
    current,
    'streams',
    'shard',
    'bench/',
    '--logs',
    String(logs),
    '--cluster',
    cluster.addresses.join(),
  );
  const body = randomBytes(entryBytes);
  const send = async (method: string, stream: number): Promise<void> => {
    const gateway = cluster.gatewayOf(Math.floor(Math.random() * nodes));
    const headers = { 'Content-Type': 'application/octet-stream' };
    const response = await fetch(`http://${gateway}/v1/stream/bench/${stream}`, {
      method,
      headers,
      body,
    });
    assert.ok(response.ok, await response.text());
  };
  for (let stream = 0; stream < streamCount; stream++) await send('PUT', stream);
  return { cluster, append: (share) => send('POST', Math.floor(share * streamCount)) };
}
