/**
 * A cluster whose logs have both entries and machines, with an archive, tiering, shards and a backup. The start of the
 * default log is evicted, so only the archive has its first entries and packs.
 */
import assert from 'node:assert/strict';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import type { Client } from '../../index.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { all } from '../streams/simulated-streams.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { allLogs, restoreInto, startSite, streamFlags } from './archived-shop.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';
import { patient } from './shop.js';
import type { Contents } from './stored-cluster-application.js';
import { emptyContents, MixedApplication } from './stored-cluster-application.js';
import { interruptFirstStart, keepNodes, planStoredNodes } from './stored-cluster-nodes.js';

const flags = [...streamFlags, '--retain-bytes', '128KiB'];
const dayMs = 86_400_000;

export interface Mixed {
  readonly nodeCount: number;
  readonly contents: Contents;
  /** The fence of the lock `held`. Time without a leader does not count toward its lease, so it is still held. */
  readonly heldFence: number;
  /** Set once `checkApplication` has finished the group `billing`. */
  readonly isBilled?: boolean;
}

/** True once no node has the oldest pack of the default log on its disk. */
async function isPackEvicted(client: Client): Promise<boolean> {
  const pack = (await all(client.read())).find(({ data }) => data.includes('"replaces":'));
  const { nodes } = await client.status();
  return nodes.every(
    (node) => node.reachable && (node.archive?.localOffset ?? 0) > (pack?.offset ?? Infinity),
  );
}

/** Supersedes enough records that the machines take snapshots, which eviction waits for. */
async function evictPack(app: MixedApplication): Promise<void> {
  const { client, keys } = app.loglog;
  const isEvicted = async (): Promise<boolean> => {
    await keys.set('scratch', Buffer.alloc(100_000));
    await keys.delete('scratch');
    await untilArchived(client);
    return isPackEvicted(client);
  };
  await until('the eviction of a pack', isEvicted, patient.timeoutMs);
}

export async function storeMixed(
  t: Test,
  release: Release,
  directory: string,
  nodeCount: number,
): Promise<Mixed> {
  const { cluster, root } = await startSite(t, release, nodeCount, ...flags);
  const stores = join(root, 'stores');
  const contents = emptyContents();
  await MixedApplication.install(release, cluster.addresses);
  await using app = await MixedApplication.open(t, release, cluster.addresses, stores);
  const { client, locks } = app.loglog;
  while (contents.fences.length < 8) await app.write(contents);
  await evictPack(app);
  while (contents.fences.length < 11) await app.write(contents);
  const { fences: _, ...readable } = contents;
  assert.deepEqual(await app.read(), readable);

  return await locks.request('held', { leaseMs: dayMs }, async ({ fence }) => {
    const backup = ['backup', join(directory, 'backup'), '--all'];
    await loglog(release, ...backup, '--cluster', cluster.addresses.join());
    for (const log of await allLogs(client)) await untilArchived(log);
    await keepNodes(cluster, directory);
    for (const name of ['archive', 'stores'])
      await cp(join(root, name), join(directory, name), { recursive: true });
    // The application needs the cluster to release the lock and to close.
    await cluster.start(release.program);
    return { nodeCount, contents, heldFence: fence };
  });
}

/** Without `stores`, the application's machines are rebuilt from the log. */
export async function checkApplication(
  t: Test,
  { addresses }: ProcessCluster,
  { contents, heldFence, isBilled = false }: Mixed,
  stores?: string,
): Promise<void> {
  const directory = stores ?? (await temporaryDirectory(t));
  await using app = await MixedApplication.open(t, current, addresses, directory);
  const { fences, ...readable } = contents;
  t.strictSame(await app.read(), readable, 'entries, cursors, machines, streams, keys and jobs');
  if (stores !== undefined) t.equal(app.applyCalls, 0, 'the stores are reused');
  const { locks, streams } = app.loglog;
  const held = await loglog(current, 'locks', '--json', '--cluster', addresses.join());
  t.match(JSON.parse(held), { name: 'held', holder: { fence: heldFence } });
  t.equal(await locks.request('held', { ifAvailable: true }, (lock) => lock), null);
  const failures = await all(streams.groups.failures('billing'));
  if (isBilled) t.same(failures, []);
  else {
    t.match(failures, [{ error: /card declined/ }]);
    t.same(await app.finishBilling(), [', second', 'first of orders/bad']);
  }

  const versionMax = Math.max(...Object.values(contents.keys).map(({ version }) => version));
  const fenceMax = Math.max(heldFence, ...fences);
  await app.write(contents);
  t.strictSame(await app.read(), readable, 'they accept writes');
  t.ok((fences.at(-1) ?? 0) > fenceMax, 'fences increase');
  t.ok((contents.keys['latest']?.version ?? 0) > versionMax, 'key versions increase');
}

/** The logs record the URL at which they were written. This copy has all objects, so they move without accessing that URL. */
function archiveUrlIn(directory: string): string {
  return pathToFileURL(join(directory, 'archive')).href;
}

export function planMixed(
  t: Test,
  directory: string,
  { nodeCount }: Mixed,
): Promise<ProcessCluster> {
  return planStoredNodes(t, directory, nodeCount, [...flags, '--archive', archiveUrlIn(directory)]);
}

export async function checkMixed(
  t: Test,
  directory: string,
  stored: Mixed,
  isInterrupted: boolean,
): Promise<void> {
  const cluster = await planMixed(t, directory, stored);
  if (isInterrupted) await interruptFirstStart(cluster);
  await cluster.start();
  await checkApplication(t, cluster, stored, join(directory, 'stores'));
  await cluster.killNodes(cluster.ids);
}

/** Restores all logs on one node. */
export async function checkMixedRestore(
  t: Test,
  directory: string,
  stored: Mixed,
  source: 'archive' | 'backup',
): Promise<void> {
  const url = archiveUrlIn(directory);
  // The restored cluster adds a lineage to its archive.
  const own = source === 'archive' ? url : pathToFileURL(join(directory, 'new-archive')).href;
  const cluster = await ProcessCluster.plan(t, 1, [...flags, '--archive', own]);
  const from = source === 'archive' ? url : join(directory, 'backup');
  await restoreInto(cluster.nodes[0]?.directory ?? '', current, from);
  await cluster.start();
  await checkApplication(t, cluster, stored);
  await cluster.killNodes(cluster.ids);
}
