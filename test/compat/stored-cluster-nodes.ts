/**
 * Copies the data directories of a cluster into a fixture, and back. A stored membership has the peer addresses of the
 * run that wrote it, but `--peers` takes precedence, so the nodes start on any free ports.
 */
import { watch } from 'node:fs';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { connect } from '../../index.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { patient } from './shop.js';

/** Kills the nodes, so that their directories need recovery, and copies those to `directory`. */
export async function keepNodes(cluster: ProcessCluster, directory: string): Promise<void> {
  await cluster.killNodes(cluster.ids);
  for (const node of cluster.nodes)
    await cp(node.directory, join(directory, node.id), { recursive: true });
}

/** Returns a cluster that does not run yet, with copies of the directories that `keepNodes` has stored. */
export async function planStoredNodes(
  t: Test,
  directory: string,
  count: number,
  flags: readonly string[] = [],
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.plan(t, count, flags);
  for (const node of cluster.nodes)
    await cp(join(directory, node.id), node.directory, { recursive: true });
  return cluster;
}

/**
 * Starts all nodes and kills them, three times: at the first change in a data directory, at the first change in the
 * default log, and once that log has a leader.
 */
export async function interruptFirstStart(cluster: ProcessCluster): Promise<void> {
  await killAtChangeIn(cluster, '.');
  await killAtChangeIn(cluster, 'log');
  await cluster.start();
  await using client = await connect(cluster.addresses, patient);
  await client.end(patient);
  await cluster.killNodes(cluster.ids);
}

async function killAtChangeIn(cluster: ProcessCluster, subdirectory: string): Promise<void> {
  const watchers = cluster.nodes.map(({ directory }) => watch(join(directory, subdirectory)));
  const changed = new Promise((resolve) => {
    for (const watcher of watchers) watcher.once('change', resolve);
  });
  try {
    // The race reports a start that fails before the change, and ignores one that the kill ends.
    await Promise.race([changed, cluster.start().then(() => changed)]);
    await cluster.killNodes(cluster.ids);
  } finally {
    for (const watcher of watchers) watcher.close();
  }
}
