/** The steps that the procedures in docs/operations/disasters.md have in common. */
import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { furthestOf } from '../../../cli/commands/survey.js';
import type { Disk } from '../../../server/disk/disk.js';
import type { StoredLog } from '../../../server/offline/named-logs.js';
import { storedReplicas } from '../../../server/offline/named-logs.js';
import { recoverCluster, recoverNamedLog } from '../../../server/offline/recover-logs.js';
import { resetNode } from '../../../server/offline/set-aside.js';
import type { VerifyReport } from '../../../server/offline/verify-directory.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { backUp } from '../../support/back-up.js';
import type { LogName } from './facts.js';
import type { App, Site } from './site.js';

export const backupDirectory = '/backup';

export const nodeOf = (app: App): SimulatedNode => app.node as SimulatedNode;

/** The arguments of a restore onto this node. */
export const targetOn = (app: App) => ({ data: directory, id: app.name, clusterName });

/** Runs an offline command on a stopped node. It is repeated if the disk was full, and once after a power failure. */
export async function command<Result>(
  site: Site,
  app: App,
  run: (environment: ReturnType<typeof offlineEnvironment>) => Promise<Result>,
  mayLosePower = false,
): Promise<Result> {
  const node = nodeOf(app);
  const attempt = () => run(offlineEnvironment(site.cluster, node.disk));
  if (mayLosePower && site.dice.below(2) === 0) {
    node.disk.cutPowerAt(1 + site.dice.below(150));
    await site.run(Promise.race([attempt().catch(() => undefined), node.disk.powerCut]));
    node.disk = node.disk.crash(site.dice.below(1000));
  }
  for (;;) {
    try {
      return await site.run(attempt());
    } catch (error) {
      if (!/ENOSPC/.test(String(error))) throw error;
      node.disk = node.disk.kill();
    }
  }
}

export async function takeBackup(site: Site): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await site.run(backUp(site.admin, backupDirectory, 30_000, disk));
  return disk;
}

export async function mount(site: Site, backup: MemoryDisk, app: App): Promise<void> {
  await command(site, app, async ({ disk }) => {
    await disk.removeTree(backupDirectory);
    for (const { path } of backup.files()) {
      await disk.makeDirectory(dirname(path));
      const file = await disk.open(path, 'create');
      await file.write([backup.contentOf(path)], 0);
      await file.close();
      await disk.syncDirectory(dirname(path));
    }
  });
}

/** Empties the data directory. Sometimes the stores in it survive, as if they were kept on another volume. */
export async function wipe(site: Site, app: App): Promise<void> {
  await command(site, app, async ({ disk }) => {
    for (const name of await disk.list(directory)) {
      const path = `${directory}/${name}`;
      const isFile = nodeOf(app)
        .disk.files()
        .some((file) => file.path === path);
      if (isFile) await disk.remove(path);
      else await disk.removeTree(path);
    }
    await disk.syncDirectory(directory);
  });
  for (const name of ['streams', 'jobs'] as const)
    if (site.dice.below(3) > 0) app.disks.delete(name);
}

/** `loglog reset`. The simulated stores are not on the node's disk, so they sometimes survive as in `wipe`. */
export async function reset(site: Site, app: App): Promise<void> {
  await command(site, app, ({ disk }) => resetNode(disk, directory), true);
  for (const name of ['streams', 'jobs'] as const)
    if (site.dice.below(3) > 0) app.disks.delete(name);
}

export async function replicaOf(disk: Disk, log: LogName): Promise<StoredLog | undefined> {
  return (await storedReplicas(disk, directory)).find(({ name }) => name === log);
}

/** `loglog survey`; undefined if it names no node. */
export async function survey(
  site: Site,
  apps: readonly App[],
  log: LogName,
): Promise<App | undefined> {
  const reports: VerifyReport[] = [];
  for (const app of apps) {
    const report = await command(site, app, async ({ disk }) => {
      const location = (await replicaOf(disk, log))?.location;
      return location === undefined ? undefined : verifyDirectory(disk, location);
    });
    if (report !== undefined) reports.push(report);
  }
  const [furthest] = furthestOf(reports);
  return apps.find(({ name }) => name === furthest?.nodeId);
}

/** The reserved log is recovered together with the default log. */
export async function recover(site: Site, app: App, log: LogName): Promise<void> {
  const { missingMachines } = await command(
    site,
    app,
    async (environment) => {
      if (log === 'orders')
        return (await recoverNamedLog(environment, targetOn(app), log)).recovered;
      const { named } = await recoverCluster(environment, targetOn(app));
      return named.find((each) => each.log === log) ?? assert.fail();
    },
    true,
  );
  assert.deepEqual(missingMachines, []);
}

/** Starts the node as the only member, and adds the others, whose default logs must be gone. */
export async function regrow(site: Site, first: App): Promise<void> {
  await site.run(first.start({ peers: { [first.name]: nodeOf(first).peerAddress } }));
  site.admin = site.cluster.client('admin');
  for (const app of site.apps.filter((each) => each !== first)) {
    nodeOf(app).joins = true;
    await site.run(app.start());
    const address = nodeOf(app).peerAddress;
    await site.run(site.admin.changeMembers({ type: 'add', id: app.name, address }));
  }
  const voters = site.apps.map(({ name }) => name);
  // A replica that has found the disk full is opened again later, and the operator repeats the command.
  await site.cluster.until('the voters', () =>
    site.run(site.admin.changeMembers({ type: 'voters', voters })).then(
      () => true,
      (error: Error) => {
        assert.match(error.message, /log _machines cannot follow yet/);
        return false;
      },
    ),
  );
}

export async function adopt(site: Site): Promise<void> {
  let key = '';
  await site.cluster.until('an unregistered replica', async () => {
    const { unregistered } = await site.run(site.admin.logs.list());
    key = unregistered[0]?.key ?? '';
    return key !== '';
  });
  await site.run(site.admin.logs.adopt(key, { replace: true, timeoutMs: 120_000 }));
}
