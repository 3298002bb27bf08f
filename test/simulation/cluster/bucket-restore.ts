/** Restores a cluster from nothing but a snapshot of its archive. */
import { loadIdentity } from '../../../server/identity/identity.js';
import { restoreArchive } from '../../support/one-log.js';
import { verifyArchive } from '../../../server/offline/archive-verify.js';
import { clusterName, directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { readAll } from './read-all.js';

export interface BucketSnapshot {
  readonly url: string;
  readonly objects: ReadonlyMap<string, Buffer>;
  /** The highest offset of an uploaded `trim` batch. */
  readonly trimOffset: number;
  /** The highest offset that a leader had reported as archived. */
  readonly archivedOffset: number;
}

/** Returns a problem unless the restored node serves a prefix of `log`, also once its parent's objects are gone. */
export async function checkRestore(
  { url, objects, trimOffset, archivedOffset }: BucketSnapshot,
  log: Buffer,
): Promise<string | undefined> {
  const cluster = new SimulatedCluster({ size: 1 });
  const { clock, random } = cluster;
  const node = cluster.node('n1');
  const store = cluster.objectStore(url);
  for (const [name, bytes] of objects) store.objects.set(name, bytes);
  try {
    const reports = await clock.run(verifyArchive({ store, clock }));
    const [problem] = reports.flatMap(({ problems }) => problems);
    if (problem !== undefined) return `${problem.file}: ${problem.reason}`;
    const environment = { disk: node.disk, clock, random };
    const { endOffset } = await clock.run(
      restoreArchive(environment, store, directory, { id: node.id, clusterName }),
    );
    if (endOffset < archivedOffset) return `a restore ends at ${endOffset}, not ${archivedOffset}`;
    const { segmentBytesMax } = (await loadIdentity(node.disk, directory)) ?? {};
    await clock.run(node.start({ archive: url, ...(segmentBytesMax && { segmentBytesMax }) }));
    await cluster.until('the adoption', async () => (await node.status()).archive?.lagBytes === 0);
    for (const name of objects.keys()) store.objects.delete(name);
    const { firstOffset } = await node.status();
    if (firstOffset > trimOffset) return `a restore starts at ${firstOffset}, not ${trimOffset}`;
    const restored = await clock.run(
      readAll(node, { before: (offset) => log.subarray(0, offset) }),
    );
    const isPrefix = restored.subarray(0, endOffset).equals(log.subarray(0, endOffset));
    return isPrefix ? undefined : 'a restore differs from the log';
  } finally {
    await cluster.close();
  }
}
