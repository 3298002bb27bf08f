/** Backup, restore and recover for a simulated cluster, with the code behind the real commands. */
import { asLogLogError } from '../proto/errors.js';
import { batchBytesMax } from '../proto/limits.js';
import { machineLogName } from '../proto/machine-log.js';
import type { ObjectStore } from '../server/archive/object-store.js';
import { byName } from '../server/archive/object-store.js';
import type { LogCopy } from '../server/offline/backup.js';
import { restoreBackup } from '../server/offline/backup.js';
import { backUpLog } from '../server/offline/backup-run.js';
import { recoverNode } from '../server/offline/lineage.js';
import type { RestoreEnvironment } from '../server/offline/log-sources.js';
import type { StoredLog } from '../server/offline/named-logs.js';
import {
  logLocation,
  recoverReplica,
  restoreReplica,
  storedReplicas,
} from '../server/offline/named-logs.js';
import type { DiskSnapshot } from './memory-disk.js';
import { MemoryDisk } from './memory-disk.js';
import type { SimulatedCluster, SimulatedNode } from './simulated-cluster.js';
import { clusterName, directory } from './simulated-cluster.js';

const backupDirectory = '/backup';
const machineLogBackup = logLocation(backupDirectory, machineLogName);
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

/** Returns a new disk with a backup of the node's default log and reserved log. The cluster must be idle. */
export async function backUp(cluster: SimulatedCluster, node: SimulatedNode): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await backUpOne(cluster, node, {}, disk, backupDirectory);
  const { machines } = await node.service.listLogs({ linearizable: false }, never);
  if (machines?.id !== undefined)
    await backUpOne(cluster, node, { clusterId: machines.id }, disk, machineLogBackup);
  return disk;
}

async function backUpOne(
  { clock }: SimulatedCluster,
  { service }: SimulatedNode,
  selection: { readonly clusterId?: string },
  disk: MemoryDisk,
  destination: string,
): Promise<void> {
  const { piece: base, ...log } = await clock.run(
    service.readBase({ ...selection, position: 0 }, never),
  );
  const { end } = await clock.run(service.end({ ...selection, linearizable: false }, never));
  const copyTo = async (copy: LogCopy): Promise<void> => {
    for (;;) {
      const request = { ...selection, offset: copy.endOffset, limit: batchBytesMax, waitMs: 0 };
      const { batches } = await service.read(request, never);
      if (batches.length === 0) return;
      await copy.append(batches);
    }
  };
  const source = { ...log, base, end, reclaimed: undefined, copyTo };
  const claim = { mayExtend: true, mayReturn: false };
  await clock.run(backUpLog({ disk, clock }, destination, async () => source, claim));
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
  const environment = { disk, clock, random };
  const names = { id: node.id, clusterName };
  await clock.run(restoreBackup(environment, backupDirectory, directory, names));
  if (!hasFilesIn(disk, machineLogBackup)) return;
  await clock.run(
    restoreReplica(environment, directory, machineLogName, async (replica) => ({
      endOffset: await restoreBackup(environment, machineLogBackup, replica, names),
    })),
  );
  await adoptMachineLog(cluster, node);
}

/** Stops every node and makes `node` the only member. */
export async function recover(cluster: SimulatedCluster, node: SimulatedNode): Promise<void> {
  const { clock, random } = cluster;
  await cluster.close();
  const environment = { disk: node.disk, clock, random };
  const replica = await findMachineLog(cluster, node);
  if (replica !== undefined)
    await clock.run(recoverReplica(environment, directory, replica, { id: node.id, clusterName }));
  await clock.run(recoverNode(environment, directory, node.id, clusterName));
  await adoptMachineLog(cluster, node);
}

/** As the commands do, runs a restored or recovered node once, out of the reach of clients, to register its reserved log. */
export async function adoptMachineLog(
  cluster: SimulatedCluster,
  node: SimulatedNode,
): Promise<void> {
  const { clock } = cluster;
  const { key, isRegistered } = (await findMachineLog(cluster, node)) ?? {};
  if (key === undefined || isRegistered === true) return;
  const { address } = node;
  node.address = `${address}-unreachable`;
  await startAlone(cluster, node);
  const list = () => clock.run(node.service.listLogs({ linearizable: true }, never));
  await cluster.until('the adoption of the reserved log', async () => {
    const { machines } = await list();
    if (machines?.key === key) return machines.state === 'ready';
    const change = { type: 'adopt', key, ...(machines && { replaces: machines.key }) } as const;
    await clock.run(node.service.changeLogs({ change }, never)).catch((error: unknown) => {
      // The replica has not elected itself yet, or the disk is full.
      if (asLogLogError(error).retry === 'no') throw error;
    });
    return false;
  });
  await clock.run(node.stop());
  node.address = address;
}

/** Prefers a restored copy to the replica that it is to replace. */
async function findMachineLog(
  { clock }: SimulatedCluster,
  { disk }: SimulatedNode,
): Promise<StoredLog | undefined> {
  if (!hasFilesIn(disk, `${directory}/logs`)) return undefined;
  const replicas = await clock.run(storedReplicas(disk, directory));
  const copies = replicas.filter(({ name }) => name === machineLogName);
  return copies.find(({ isRegistered }) => !isRegistered) ?? copies[0];
}

/** Unlike a disk operation, this draws no delay. */
function hasFilesIn(disk: MemoryDisk, parent: string): boolean {
  return disk.files().some(({ path }) => path.startsWith(`${parent}/`));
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
