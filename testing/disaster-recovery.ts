/** Backup, restore and recover for a simulated cluster, with the code behind the real commands. */
import { batchBytesMax } from '../proto/limits.js';
import { allLogs } from '../proto/logs.js';
import type { ObjectStore } from '../server/archive/object-store.js';
import { byName } from '../server/archive/object-store.js';
import type { LogCopy } from '../server/offline/backup.js';
import type { ClusterSource } from '../server/offline/backup-run.js';
import { runBackup } from '../server/offline/backup-run.js';
import type { RestoreEnvironment } from '../server/offline/log-sources.js';
import { recoverCluster } from '../server/offline/recover-logs.js';
import { restoreAll } from '../server/offline/restore-logs.js';
import type { DiskSnapshot } from './memory-disk.js';
import { MemoryDisk } from './memory-disk.js';
import type { SimulatedCluster, SimulatedNode } from './simulated-cluster.js';
import { clusterName, directory } from './simulated-cluster.js';

const backupDirectory = '/backup';
const never = new AbortController().signal;

/** For `restoreAll`, `verifyAll` and their relatives. */
export function offlineEnvironment(
  cluster: SimulatedCluster,
  disk: MemoryDisk,
): RestoreEnvironment {
  const { clock, random } = cluster;
  return { disk, clock, random, openStore: async (url) => withNestedStores(cluster, url) };
}

/** In a real bucket, a listing includes the archives of named logs. */
function withNestedStores(cluster: SimulatedCluster, url: string): ObjectStore {
  const store = cluster.objectStore(url);
  return {
    url,
    put: (...request) => store.put(...request),
    get: (...request) => store.get(...request),
    copy: (...request) => store.copy(...request),
    delete: (...request) => store.delete(...request),
    close: () => undefined,
    async list(prefix, signal) {
      const own = await store.list(prefix, signal);
      const nested = [...cluster.objectStores.values()]
        .filter((other) => other.url.startsWith(`${url}/`))
        .flatMap((other) =>
          [...other.objects].map(([name, { length }]) => ({
            name: `${other.url.slice(url.length + 1)}/${name}`,
            size: length,
          })),
        );
      return [...own, ...nested.filter(({ name }) => name.startsWith(prefix))].sort(byName);
    },
  };
}

/** Returns a new disk with a backup of the cluster, read from `node`, which must have every log. */
export async function backUp(cluster: SimulatedCluster, node: SimulatedNode): Promise<MemoryDisk> {
  const { clock } = cluster;
  const disk = new MemoryDisk();
  const source = await clock.run(sourceAt(node));
  const observer = { onCopied: async () => undefined };
  const { failures } = await clock.run(
    runBackup({ disk, clock }, source, backupDirectory, 'all', observer),
  );
  for (const error of failures.values()) throw error;
  return disk;
}

async function sourceAt({ id, service }: SimulatedNode): Promise<ClusterSource> {
  const { clusterId } = await service.readBase({ position: 0 }, never);
  const logs = allLogs(await service.listLogs({ linearizable: false }, never));
  return {
    clusterId,
    lineage: undefined,
    site: { host: id, type: 'cluster', location: id },
    members: [],
    listLogs: async () => logs.map(({ name }) => name),
    takeCut: () => service.takeCut({}, never),
    async describe(name) {
      const selection = { clusterId: logs.find((log) => log.name === name)?.id ?? '' };
      const { piece: base, ...log } = await service.readBase({ ...selection, position: 0 }, never);
      const { end } = await service.end({ ...selection, linearizable: false }, never);
      const copyTo = async (copy: LogCopy, until: number): Promise<void> => {
        for (let offset = copy.endOffset; offset < until; offset = copy.endOffset) {
          const request = { ...selection, offset, limit: batchBytesMax, waitMs: 1000 };
          const { batches } = await service.read(request, never);
          if (batches.length > 0) await copy.append(batches.subarray(0, until - offset));
        }
      };
      return { ...log, base, end, reclaimed: undefined, copyTo };
    },
  };
}

/** Stops every node and restores the backup as `node`. */
export async function restore(
  cluster: SimulatedCluster,
  node: SimulatedNode,
  disk: MemoryDisk,
): Promise<void> {
  await cluster.close();
  node.disk = disk;
  const request = { source: backupDirectory, data: directory, id: node.id, clusterName };
  const onFailure = ({ error }: { readonly error: unknown }): never => {
    throw error;
  };
  await cluster.clock.run(restoreAll(offlineEnvironment(cluster, disk), request, { onFailure }));
}

/** Stops every node and makes `node` the only member. */
export async function recover(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  await cluster.close();
  const request = { data: directory, id: node.id, clusterName };
  await cluster.clock.run(recoverCluster(offlineEnvironment(cluster, node.disk), request));
}

/** Starts a restored or recovered node. */
export async function startAlone(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  await cluster.clock.run(node.start({ peers: { [node.id]: node.peerAddress } }));
  await cluster.leader();
}

/** Stops all nodes, copies their disks and starts them again. The result reverts them to those copies. */
export async function copyAll(cluster: SimulatedCluster): Promise<() => Promise<void>> {
  const restart = async (meanwhile: (node: SimulatedNode) => void): Promise<void> => {
    await cluster.close();
    cluster.nodes.forEach(meanwhile);
    await cluster.clock.run(Promise.all(cluster.nodes.map((node) => node.start())));
    await cluster.leader();
  };
  const copies = new Map<SimulatedNode, DiskSnapshot>();
  await restart((node) => copies.set(node, node.disk.snapshot()));
  return () => restart((node) => node.disk.restore(copies.get(node) as DiskSnapshot));
}
