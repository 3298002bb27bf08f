/** The stored data of an earlier release: a `Shop` on nodes with an archive. */
import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import type { Client } from '../../index.js';
import { allLogs as listedLogs } from '../../proto/logs.js';
import { machineLogName } from '../../proto/machine-log.js';
import { untilArchived, untilEvicted } from '../server/archive/archive-processes.js';
import { Shell } from '../cli/shell.js';
import { until, untilCommand } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';
import type { Contents } from './shop.js';
import { emptyContents, patient, Shop } from './shop.js';

export const streamFlags = ['--streams', '127.0.0.1:0', '--streams-hot-bytes', '64KiB'];

export interface Site {
  readonly cluster: ProcessCluster;
  /** Changes apply from the next start of a node. */
  readonly flags: string[];
  readonly root: string;
  readonly url: string;
}

/** Starts nodes of the earlier release with an archive in `root`. */
export async function startSite(
  t: Test,
  previous: Release,
  count: number,
  ...more: string[]
): Promise<Site> {
  const flags = ['--segment-bytes', '64KiB', '--archive-interval', '1s', ...more];
  const cluster = await ProcessCluster.plan(t, count, flags);
  const root = await temporaryDirectory(t, () => cluster.stop());
  const url = pathToFileURL(join(root, 'archive')).href;
  flags.push('--archive', url);
  await cluster.start(previous.program);
  return { cluster, flags, root, url };
}

export async function allLogs(client: Client): Promise<Client[]> {
  const logs = listedLogs(await client.logs.list(patient));
  return [client, ...logs.map(({ name }) => client.log(name))];
}

/** Waits until `loglog status` reports no problem and no lag. */
export async function untilClean({ addresses }: ProcessCluster): Promise<void> {
  let output = '';
  const isClean = async (): Promise<boolean> => {
    const { status, stdout, stderr } = await new Shell(addresses).run(['status']);
    output = `${stdout.toString()}${stderr}`;
    return status === 0 && output.includes('lag 0 bytes');
  };
  await untilCommand('a clean status', isClean, patient.timeoutMs).catch((cause: unknown) => {
    throw new Error(output, { cause });
  });
}

/** Waits until the first pack of tiered data in a log has been evicted. */
async function untilPackEvicted(log: Client, write: () => Promise<void>): Promise<void> {
  let packOffset = 0;
  await until('a pack', async () => {
    await write();
    for await (const { data, offset } of log.read()) {
      if (!data.includes('"replaces":')) continue;
      packOffset = offset;
      return true;
    }
    return false;
  });
  await until('the eviction of the pack', async () => {
    await write();
    // Otherwise eviction would wait for a snapshot, which takes 64 MiB of entries.
    for (const { name } of await log.cursors())
      if (name.startsWith('machine/')) await log.cursor(name).remove();
    const { nodes } = await log.status();
    return nodes.every((node) => node.reachable && (node.archive?.localOffset ?? 0) > packOffset);
  });
}

/** Writes until the reserved log, a named log and a shard all have evicted entries. */
async function fill(shop: Shop, written: Contents, release: Release, { cluster }: Site) {
  const write = (): Promise<void> => shop.write('older', written);
  const { logs } = await shop.client.logs.list(patient);
  const shard = logs.find(({ name }) => name.startsWith('streams-'))?.name ?? '';
  const retain = ['logs', 'retain', shard, '--retain-bytes', '128KiB'];
  await loglog(release, ...retain, '--cluster', cluster.addresses.join());
  while (written.commands < 12) await write();
  for (const name of [machineLogName, shard]) await untilPackEvicted(shop.log(name), write);
  await untilEvicted(shop.log('orders'));
}

/** Restores every log with `release`, and reads them through a new application. */
export async function restored(
  t: Test,
  release: Release,
  source: string,
  writers: string[],
  ...flags: string[]
): Promise<Contents[]> {
  const cluster = await ProcessCluster.plan(t, 1, ['--streams', '127.0.0.1:0', ...flags]);
  await restoreInto(cluster.nodes[0]?.directory ?? '', release, source);
  await cluster.start(release.program);
  const contents: Contents[] = [];
  {
    await using shop = await Shop.open(release, cluster.addresses, await temporaryDirectory(t));
    for (const writer of writers) contents.push(await shop.read(writer));
  }
  await cluster.stop();
  return contents;
}

/** Verifies every log of a backup or archive, and restores them for node n1. */
export async function restoreInto(
  directory: string,
  release: Release,
  source: string,
): Promise<void> {
  const target = ['--data', directory, '--id=n1', '--cluster-name=test'];
  await loglog(release, 'verify', source, '--all');
  await loglog(release, 'restore', source, '--all', ...target);
}

/** The digest of every object, except those of incomplete segments, which are deleted in normal operation. */
async function objectsIn(directory: string): Promise<Record<string, string>> {
  const objects: Record<string, string> = {};
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (!entry.isFile() || path.includes('/tail/')) continue;
    objects[path] = createHash('sha256')
      .update(await readFile(path))
      .digest('hex');
  }
  return objects;
}

/** Returns the paths of the archive's objects before and after the upgrade. */
export async function opensWhole(t: Test, previous: Release): Promise<[string[], string[]]> {
  const site = await startSite(t, previous, 1, ...streamFlags, '--retain-bytes', '128KiB');
  const { cluster, root, url } = site;
  const [stores, backup] = [join(root, 'stores'), join(root, 'backup')];
  const written = emptyContents();
  await Shop.install(previous, cluster.addresses);
  {
    await using shop = await Shop.open(previous, cluster.addresses, stores);
    await fill(shop, written, previous, site);
    t.same(await shop.read('older'), written);
    await loglog(previous, 'backup', backup, '--all', '--cluster', cluster.addresses.join());
    for (const log of await allLogs(shop.client)) await untilArchived(log);
  }
  await cluster.killNodes(['n1']);
  const objects = await objectsIn(join(root, 'archive'));
  const backedUp = structuredClone(written);
  t.same(await restored(t, current, url, ['older']), [written], 'archive');

  await cluster.start();
  {
    await using shop = await Shop.open(current, cluster.addresses, stores);
    t.same(await shop.read('older'), written, 'data directory and stores');
    for (let round = 0; round < 8; round++) await shop.write('older', written);
    await untilClean(cluster);
  }
  await cluster.stop();
  const upgraded = await objectsIn(join(root, 'archive'));
  t.hasStrict(upgraded, objects, 'no object was changed or removed');

  t.same(await restored(t, current, backup, ['older'], '--archive', url), [backedUp], 'backup');
  return [Object.keys(objects), Object.keys(upgraded)];
}
