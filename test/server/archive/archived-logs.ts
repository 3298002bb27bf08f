/** A simulated node with archived named logs, and the offline commands for it. */
import type { RestoreRequest } from '../../../server/offline/restored-replicas.js';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { verifyAll } from '../../../server/offline/verify-logs.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import type { MemoryObjectStore } from '../../../testing/memory-object-store.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { LogsCluster } from '../logs/logs-cluster.js';

export const url = 's3://bucket/shop';
export const request: RestoreRequest = { source: url, data: directory, id: 'n1', clusterName };

export class ArchivedLogs {
  readonly site: LogsCluster;
  /** Why logs have failed in the last restore. */
  failures: string[] = [];
  warnings: string[] = [];

  /** Logs a and b each have their name as an entry. */
  static async start(): Promise<ArchivedLogs> {
    const site = await LogsCluster.start(1, { node: { archive: url, archiveIntervalMs: 1000 } });
    for (const name of ['a', 'b']) {
      await site.create(name);
      await site.append(name, name);
    }
    await site.pass(3000);
    return new ArchivedLogs(site);
  }

  private constructor(site: LogsCluster) {
    this.site = site;
  }

  storeOf(log?: string): MemoryObjectStore {
    return this.site.cluster.objectStore(log === undefined ? url : `${url}/logs/${log}`);
  }

  /** Returns a function that puts the objects back. */
  removeObjects(log?: string, names?: readonly string[]): () => void {
    const { objects } = this.storeOf(log);
    const removed = [...objects].filter(([name]) => names?.includes(name) ?? true);
    for (const [name] of removed) objects.delete(name);
    return () => removed.forEach(([name, bytes]) => objects.set(name, bytes));
  }

  /** The verdict on each log: `ok`, or the message of its error. */
  async verify(
    source: string = url,
    disk: MemoryDisk = new MemoryDisk(),
  ): Promise<Record<string, string>> {
    const environment = offlineEnvironment(this.site.cluster, disk);
    const verdicts: Record<string, string> = {};
    const work = async (): Promise<void> => {
      for await (const { log = 'default', error } of verifyAll(environment, source))
        verdicts[log] = error?.message ?? 'ok';
    };
    await this.site.run(work());
    return verdicts;
  }

  /** Returns the omitted logs. */
  async restore(
    disk: MemoryDisk,
    changes: Partial<RestoreRequest> = {},
  ): Promise<readonly string[]> {
    this.failures = [];
    this.warnings = [];
    const outcome = restoreAll(
      offlineEnvironment(this.site.cluster, disk),
      { ...request, ...changes },
      {
        onWarning: (message) => this.warnings.push(message),
        onFailure: ({ error }) => this.failures.push((error as Error).message),
      },
    );
    return (await this.site.run(outcome)).omitted;
  }

  /** Replaces the node with a restored one, and lets it archive its logs. */
  async startFrom(disk: MemoryDisk): Promise<void> {
    const { site } = this;
    site.crash('n1');
    site.cluster.node('n1').disk = disk;
    await site.start('n1');
    await site.pass(6000);
  }
}
