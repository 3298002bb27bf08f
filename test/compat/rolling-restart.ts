/** The steps of a rolling upgrade or rollback. */
import { untilStatus } from '../../cli/serve/local-cluster.js';
import type { Client, LogLogError } from '../../index.js';
import { packageVersion } from '../../proto/generated.js';
import type { ProcessCluster } from '../support/process-cluster.js';
import type { Release } from './releases.js';
import { current } from './releases.js';

const timeoutMs = 60_000;

/** Makes a node the leader of the client's log. */
export async function lead(cluster: ProcessCluster, client: Client, id: string): Promise<void> {
  while ((await cluster.leader(client)) !== id) {
    await client.transfer(id).catch((error: LogLogError) => {
      if (error.retry === 'no') throw error;
    });
  }
}

/** Restarts a node as `release` and makes it the leader, so that each release replicates to the other. */
export async function switchNode(
  cluster: ProcessCluster,
  client: Client,
  id: string,
  release: Release,
): Promise<void> {
  await cluster.process(id).stop();
  await cluster.restart(id, release.program);
  const { end } = await client.end();
  const version = release === current ? packageVersion : release.name;
  await untilStatus(
    client,
    ({ nodes }) =>
      nodes.some(
        (node) =>
          node.id === id && node.reachable && node.version === version && node.commitOffset >= end,
      ),
    { timeoutMs, what: `the restart of ${id}` },
  );
  await lead(cluster, client, id);
}
