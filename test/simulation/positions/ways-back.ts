/** The ways in which a cluster loses the end of its history, or is replaced by another. */
import {
  backUp,
  copyAll,
  recover,
  restore,
  startAlone,
} from '../../../testing/disaster-recovery.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

/** Loses what was written since `prepare`, and resolves to the cluster that applications use from then on. */
export type GoBack = () => Promise<SimulatedCluster>;

export interface WayBack {
  readonly name: string;
  /** Whether the result is the same cluster, with everything that was written before `prepare`. */
  readonly keepsCluster: boolean;
  readonly changesLineage: boolean;
  prepare(cluster: SimulatedCluster, options: ClusterOptions): Promise<GoBack>;
}

async function prepareRestore(cluster: SimulatedCluster): Promise<GoBack> {
  const node = await cluster.leader();
  const backup = await backUp(cluster, node);
  return async () => {
    await restore(cluster, node, backup);
    await startAlone(cluster, node);
    return cluster;
  };
}

/** The survivor has missed the last entries. */
async function prepareRecovery(cluster: SimulatedCluster): Promise<GoBack> {
  const node = cluster.node('n1');
  const copy = node.disk.snapshot();
  return async () => {
    await cluster.close();
    node.disk.restore(copy);
    await recover(cluster, node);
    await startAlone(cluster, node);
    return cluster;
  };
}

async function prepareRevert(cluster: SimulatedCluster): Promise<GoBack> {
  const revert = await copyAll(cluster);
  return () => revert().then(() => cluster);
}

async function prepareEmptyDirectories(cluster: SimulatedCluster): Promise<GoBack> {
  return async () => {
    await cluster.close();
    for (const node of cluster.nodes) node.disk.wipe();
    cluster.founding.forget();
    await cluster.begin();
    return cluster;
  };
}

async function prepareOther(cluster: SimulatedCluster, options: ClusterOptions): Promise<GoBack> {
  return async () => {
    await cluster.close();
    const seed = (options.seed ?? 1) + 1_000_000;
    return SimulatedCluster.start({ ...options, seed, clock: cluster.clock });
  };
}

export const waysBack: readonly WayBack[] = [
  { name: 'restore', keepsCluster: true, changesLineage: true, prepare: prepareRestore },
  { name: 'recovery', keepsCluster: true, changesLineage: true, prepare: prepareRecovery },
  { name: 'revert', keepsCluster: true, changesLineage: false, prepare: prepareRevert },
  {
    name: 'empty directory',
    keepsCluster: false,
    changesLineage: true,
    prepare: prepareEmptyDirectories,
  },
  { name: 'another cluster', keepsCluster: false, changesLineage: true, prepare: prepareOther },
];
