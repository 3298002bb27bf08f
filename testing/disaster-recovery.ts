/** Backup, restore and recover for a simulated cluster, with the code behind the real commands. */
import { batchBytesMax } from '../proto/limits.js';
import type { ObjectStore } from '../server/archive/object-store.js';
import { byName } from '../server/archive/object-store.js';
import type { LogCopy } from '../server/offline/backup.js';
import { restoreBackup } from '../server/offline/backup.js';
import { backUpLog } from '../server/offline/backup-run.js';
import { recoverNode } from '../server/offline/lineage.js';
import type { RestoreEnvironment } from '../server/offline/log-sources.js';
import type { DiskSnapshot } from './memory-disk.js';
import { MemoryDisk } from './memory-disk.js';
import type { SimulatedCluster, SimulatedNode } from './simulated-cluster.js';
import { clusterName, directory } from './simulated-cluster.js';

const backupDirectory = '/backup';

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

/** Returns a new disk with a backup of the node's log. The cluster must be idle. */
export async function backUp(
  cluster: SimulatedCluster,
  { service }: SimulatedNode,
): Promise<MemoryDisk> {
  const { clock } = cluster;
  const { signal } = new AbortController();
  const disk = new MemoryDisk();
  const { piece: base, ...log } = await clock.run(service.readBase({ position: 0 }, signal));
  const { end } = await clock.run(service.end({ linearizable: false }, signal));
  const copyTo = async (copy: LogCopy): Promise<void> => {
    for (;;) {
      const request = { offset: copy.endOffset, limit: batchBytesMax, waitMs: 0 };
      const { batches } = await service.read(request, signal);
      if (batches.length === 0) return;
      await copy.append(batches);
    }
  };
  const source = { ...log, base, end, reclaimed: undefined, copyTo };
  const claim = { mayExtend: true, mayReturn: false };
  await clock.run(backUpLog({ disk, clock }, backupDirectory, async () => source, claim));
  return disk;
}

/** Stops every node and restores the backup as `node`. */
export async function restore(
  cluster: SimulatedCluster,
  node: SimulatedNode,
  disk: MemoryDisk,
): Promise<void> {
  const { clock, random } = cluster;
  await cluster.close();
  node.disk = disk;
  const names = { id: node.id, clusterName };
  await clock.run(restoreBackup({ disk, clock, random }, backupDirectory, directory, names));
}

/** Stops every node and makes `node` the only member. */
export async function recover(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  const { clock, random } = cluster;
  await cluster.close();
  const environment = { disk: node.disk, clock, random };
  await clock.run(recoverNode(environment, directory, node.id, clusterName));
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
