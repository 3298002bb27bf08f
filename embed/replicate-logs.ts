/** Replicates the named logs that an application created, restored or recovered while it had one node. */
import type { Client } from '../client/client.js';
import { sleep } from '../common/call-scope.js';
import { planGrowth } from '../common/log-plans.js';
import type { Logger } from '../common/logger.js';
import { systemClock } from '../common/system.js';
import type { LogInfo } from '../proto/logs.js';
import type { GrowingNode } from './grow.js';

const retryMs = 1000;
const retryMsMax = 30_000;

/** A new node reports its services and its free space within this time. */
const warningDelayMs = 30_000;

/** A log has 1, 3 or 5 replicas. */
const nodesMin = 3;

/**
 * Runs at every start, because the process may end between the growth of the cluster and that of its logs. A log that an
 * operator has placed on one node has a `replicaCount` of 1, and stays there.
 */
export async function replicateLogs(
  node: GrowingNode,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  const client = node.client();
  const warningMs = systemClock.monotonicMs() + warningDelayMs;
  let hasWarned = false;
  try {
    for (let waitMs = retryMs; !signal.aborted; waitMs = Math.min(2 * waitMs, retryMsMax)) {
      const waiting = await replicateOnce(client, node.id, signal).catch(() => undefined);
      if (waiting?.length === 0) return;
      if (waiting !== undefined && !hasWarned && systemClock.monotonicMs() >= warningMs) {
        hasWarned = true;
        logger.warn(
          { logs: waiting.join(', ') },
          'named logs have only one replica; start the other nodes, and check their disk space',
        );
      }
      await sleep(systemClock, waitMs, signal).catch(() => undefined);
    }
  } finally {
    await client.close();
  }
}

/** Returns the names of the logs that had a single replica on this node. Throws while the default log has no leader. */
async function replicateOnce(client: Client, id: string, signal: AbortSignal): Promise<string[]> {
  const cluster = await client.logs.list({ signal });
  if (cluster.nodes.length < nodesMin) return [];
  const single = cluster.logs.filter((log) => lacksReplicas(log, id));
  // A log without a leader may be waiting for the adoption of its replacement.
  const ready = single.filter(({ state, leader }) => state === 'ready' && leader !== undefined);
  for (const { name, to } of planGrowth(cluster, ready)) {
    // A rejected move is planned again. One that has begun continues without this process.
    await client.logs.move(name, to, { signal }).catch(() => undefined);
  }
  return single.map(({ name }) => name);
}

function lacksReplicas({ nodes, replicaCount }: LogInfo, id: string): boolean {
  return replicaCount > 1 && nodes.length === 1 && nodes[0] === id;
}
