/** Each procedure of docs/operations/disasters.md and backup.md, with the facts that they promise to keep. */
import assert from 'node:assert/strict';
import { snapshotOf } from '../../../machine/snapshots/detached-snapshot.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import type { RestoreRequest } from '../../../server/offline/restored-replicas.js';
import { restoreAll, restoreNamedLog } from '../../../server/offline/restore-logs.js';
import { createSeededLog } from '../../../server/offline/seeded-log.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { verifyWholeDirectory } from '../../../server/offline/verify-logs.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { directory } from '../../../testing/simulated-cluster.js';
import type { Facts, LogName } from './facts.js';
import {
  adopt,
  backupDirectory,
  command,
  mount,
  nodeOf,
  recover,
  regrow,
  replicaOf,
  reset,
  survey,
  takeBackup,
  targetOn,
  wipe,
} from './operator.js';
import type { App, Site, SiteOptions } from './site.js';

export interface Scene {
  readonly site: Site;
  readonly facts: Facts;
  /**
   * Runs the workload up to a random moment, and returns a node that was catching up then, if one was. `held` says up
   * to which offset each node had a complete log at some time.
   */
  readonly untilDisaster: (log?: LogName) => Promise<Moment>;
}

export interface Moment {
  readonly lagging: App | undefined;
  readonly held: ReadonlyMap<App, number>;
}

export interface Procedure extends Partial<SiteOptions> {
  /** Whether a store may be ahead of its log afterwards. */
  readonly keepsLineage?: boolean;
  readonly run: (scene: Scene) => Promise<void>;
}

const archive = 's3://bucket/site';
const archiveIntervalMs = 1000;
const archiveRetainAgeMs = 20_000;

/** As the nodes of a simulated cluster set it. */
const segmentBytesMax = 64 * 1024;

/** A store is written within a second of a change. */
const storeLagMs = 1500;

function endAll({ apps }: Site): void {
  for (const app of apps) app.end();
}

const failOnError = {
  onFailure: ({ error }: { error: unknown }) => assert.ifError(error),
  onWarning: (message: string) => assert.doesNotMatch(message, /cannot be rebuilt/),
};

async function replaceDisk({ site, untilDisaster }: Scene): Promise<void> {
  const app = (await untilDisaster()).lagging ?? site.dice.pick(site.apps);
  app.end();
  await wipe(site, app);
  await site.run(app.start());
}

/** One node survives, or two of which the operator must choose one. */
async function quorumLoss({ site, facts, untilDisaster }: Scene): Promise<void> {
  const { lagging, held } = await untilDisaster();
  endAll(site);
  const survivors = new Set([lagging ?? site.dice.pick(site.apps)]);
  if (site.dice.below(3) === 0) survivors.add(site.dice.pick(site.apps));
  const kept = Math.max(...[...survivors].map((app) => held.get(app) ?? 0));
  facts.keepOnly('_machines', ({ end }) => end <= kept);
  const chosen = await survey(site, [...survivors], '_machines');
  assert.ok(chosen, 'survey finds a complete log');
  await recover(site, chosen, '_machines');
  for (const app of site.apps)
    if (app !== chosen) await (survivors.has(app) ? reset : wipe)(site, app);
  await regrow(site, chosen);
}

async function fileSystemSnapshot({ site, facts, untilDisaster }: Scene): Promise<void> {
  const { lagging, held } = await untilDisaster();
  const app = lagging ?? site.dice.pick(site.apps);
  const image = nodeOf(app).disk.snapshot();
  await facts.churn('_machines');
  endAll(site);
  facts.keepOnly('_machines', ({ end }) => end <= (held.get(app) ?? 0));
  for (const each of site.apps) await wipe(site, each);
  nodeOf(app).disk = nodeOf(app).disk.kill();
  nodeOf(app).disk.restore(image);
  await recover(site, app, '_machines');
  await regrow(site, app);
}

async function quorumLossOfLog({ site, facts, untilDisaster }: Scene): Promise<void> {
  const { lagging, held } = await untilDisaster('orders');
  const survivor = lagging ?? site.dice.pick(site.apps);
  endAll(site);
  facts.keepOnly('orders', ({ end }) => end <= (held.get(survivor) ?? 0));
  for (const app of site.apps.filter((each) => each !== survivor))
    await command(site, app, async ({ disk }) => {
      const replica = await replicaOf(disk, 'orders');
      if (replica !== undefined) await disk.removeTree(replica.location);
    });
  assert.equal(await survey(site, [survivor], 'orders'), survivor, 'survey finds a complete log');
  await recover(site, survivor, 'orders');
  await site.run(Promise.all(site.apps.map((app) => app.start())));
  await adopt(site);
}

/** Takes a backup at a random moment, and stops all nodes later. */
async function afterBackup(
  { site, facts, untilDisaster }: Scene,
  logs: readonly LogName[],
): Promise<App> {
  const struck = logs.length > 0 ? logs : (['_machines'] as const);
  await untilDisaster(site.dice.pick(struck));
  const backupMs = site.nowMs;
  const backup = await takeBackup(site);
  if (site.dice.below(2) === 0) await untilDisaster(site.dice.pick(struck));
  endAll(site);
  facts.stop();
  for (const log of logs) facts.keepOnly(log, ({ ackedMs }) => ackedMs < backupMs);
  const app = site.dice.pick(site.apps);
  await mount(site, backup, app);
  const report = await command(site, app, (environment) =>
    verifyWholeDirectory(environment, backupDirectory),
  );
  assert.deepEqual(report.problems, []);
  return app;
}

/** Repeats the command for the logs that have found the disk full. */
async function restoreWhole(site: Site, app: App, request: RestoreRequest): Promise<void> {
  const onFailure = ({ error }: { error: unknown }) => assert.match(String(error), /ENOSPC/);
  for (let omitted = 1; omitted > 0;) {
    const outcome = await command(site, app, (environment) =>
      restoreAll(environment, request, { ...failOnError, onFailure }),
    );
    omitted = outcome.omitted.length;
  }
}

async function restoreCluster(scene: Scene): Promise<void> {
  const { site } = scene;
  const app = await afterBackup(scene, ['_machines', 'orders']);
  for (const each of site.apps) await wipe(site, each);
  const request = { source: backupDirectory, ...targetOn(app) };
  await restoreWhole(site, app, request);
  await regrow(site, app);
}

async function restoreOneLog(scene: Scene): Promise<void> {
  const { site } = scene;
  const log = site.dice.pick(['orders', '_machines'] as const);
  const app = await afterBackup(scene, [log]);
  const request = { source: backupDirectory, ...targetOn(app) };
  nodeOf(app).disk.spaceFaults.clear();
  await command(site, app, (environment) =>
    restoreNamedLog(environment, request, log, failOnError),
  );
  await site.run(Promise.all(site.apps.map((each) => each.start())));
  await adopt(site);
}

/** No machine loses anything. */
async function restoreOnlyDefaultLog(scene: Scene): Promise<void> {
  const { site } = scene;
  const app = await afterBackup(scene, []);
  for (const each of site.apps) await reset(site, each);
  const request = { source: backupDirectory, ...targetOn(app) };
  await command(site, app, (environment) =>
    restoreAll(environment, { ...request, keepsNamedLogs: true }, failOnError),
  );
  await regrow(site, app);
}

/** The latest state, or any point within the retention age. */
async function restoreArchive(
  { site, facts, untilDisaster }: Scene,
  isUndo: boolean,
): Promise<void> {
  // Long enough for expired objects to be deleted, which happens once a minute.
  for (const endMs = site.nowMs + (isUndo ? 65_000 : 0); site.nowMs < endMs;) {
    await facts.churn('_machines');
    facts.stop();
    await site.pass(site.dice.below(archiveRetainAgeMs));
    facts.start();
  }
  await untilDisaster();
  const lag = await site.run(site.admin.log('_machines').status({ timeoutMs: 50 }));
  const archived = Math.max(
    ...lag.nodes.map((node) => (node.reachable && node.archive?.archivedOffset) || 0),
  );
  // The clocks of the nodes are up to 2 s ahead.
  const ageMs =
    archiveRetainAgeMs - 1000 - site.dice.below(site.dice.pick([1, archiveRetainAgeMs - 1000]));
  const [pointMs, timeMs] = [site.nowMs - ageMs, site.cluster.clock.wallMs() - ageMs + 2000];
  endAll(site);
  facts.keepOnly(
    '_machines',
    ({ end, ackedMs }) => end <= archived && (!isUndo || ackedMs < pointMs),
  );
  for (const each of site.apps) await wipe(site, each);
  const app = site.dice.pick(site.apps);
  const request = { source: archive, ...targetOn(app), ...(isUndo && { until: { timeMs } }) };
  await restoreWhole(site, app, request);
  await regrow(site, app);
}

async function revertAll({ site, facts, untilDisaster }: Scene): Promise<void> {
  const startAll = () => site.run(Promise.all(site.apps.map((app) => app.start())));
  await untilDisaster();
  endAll(site);
  const copiedMs = site.nowMs;
  const copies = site.apps.map((app) => ({
    app,
    image: nodeOf(app).disk.snapshot(),
    stores: (['streams', 'jobs'] as const).map(
      (name) => [name, new MemoryStateDisk(site.cluster.clock, app.disks.get(name))] as const,
    ),
  }));
  await startAll();
  for (const app of site.apps) app.open();
  await site.untilOpen();
  // Unless the log is reclaimed before the revert, the stores that are left behind stay within its reach.
  if (site.dice.below(3) === 0) await untilDisaster();
  else await site.pass(1500 + site.dice.below(1000));
  endAll(site);
  facts.keepOnly('_machines', ({ ackedMs }) => ackedMs <= copiedMs);
  for (const { app, image, stores } of copies) {
    nodeOf(app).disk.restore(image);
    for (const [name, disk] of stores) if (site.dice.below(4) > 0) app.disks.set(name, disk);
  }
  await startAll();
}

/** The only node loses the end of its log, or all of it. Its stores are then the last copy. */
async function lostSegments({ site, facts, untilDisaster }: Scene): Promise<void> {
  await untilDisaster();
  const [app] = site.apps as [App];
  const node = nodeOf(app);
  const { machines } = await site.run(site.admin.logs.list());
  const { durableOffset } = await node.service.status(
    { clusterId: machines?.id ?? '' },
    new AbortController().signal,
  );
  const location = `${directory}/logs/${machines?.key}`;
  app.end('kill');
  site.remote.end();
  node.disk.spaceFaults.clear();
  const segments = node.disk
    .files()
    .filter(({ path }) => path.startsWith(location) && path.endsWith('.segment'));
  const written = segments.filter(
    ({ path }) => Number(/(\d+)\.segment/.exec(path)?.[1]) < durableOffset,
  );
  const lost = segments.slice(site.dice.below(2) === 0 ? 0 : written.length - 1);
  for (const { path } of lost) await site.run(node.disk.remove(path));
  const report = await command(site, app, ({ disk }) => verifyDirectory(disk, location));
  assert.equal(report.ok, false, 'verify finds the loss');
  await site.run(app.start());
  await site.cluster.until('the failure of the node', () => node.failure?.code === 'DATA_CORRUPT');
  app.end('kill');
  const names = { streams: 'streams', jobs: 'loglog/jobs', ledger: 'ledger' } as const;
  const seeds = [];
  for (const [key, name] of Object.entries(names)) {
    const disk = app.disks.get(key as keyof typeof names);
    const store = await KeyValueStore.open(
      disk ? new MemoryStateDisk(site.cluster.clock, disk) : null,
    );
    seeds.push({
      name,
      applied: store.applied,
      snapshotAt: (offset: number) => snapshotOf(name, store, offset),
    });
  }
  const lostMs = site.nowMs;
  facts.keepOnly('_machines', ({ ackedMs }) => ackedMs < lostMs - storeLagMs);
  await wipe(site, app);
  const usable = seeds.filter(({ applied }) => applied > 0);
  const target = { ...targetOn(app), segmentBytesMax };
  await command(site, app, (environment) =>
    createSeededLog(environment, directory, target, usable),
  );
  app.disks.clear();
  site.cluster.founding.forget();
  await site.run(Promise.all([app.start(), site.remote.start()]));
  site.admin = site.cluster.client('admin');
}

const archived = { archive, archiveIntervalMs };

export const procedures: Readonly<Record<string, Procedure>> = {
  'replace a disk': { run: replaceDisk },
  'recover from quorum loss': { run: quorumLoss },
  'recover from quorum loss, with an archive': { node: archived, run: quorumLoss },
  'recover a file system snapshot': { run: fileSystemSnapshot },
  'recover one log': { hasNamedLog: true, run: quorumLossOfLog },
  'restore the cluster': { hasNamedLog: true, run: restoreCluster },
  'restore one log': { hasNamedLog: true, run: restoreOneLog },
  'restore only the default log': { hasNamedLog: true, run: restoreOnlyDefaultLog },
  'restore an archive': { node: archived, run: (scene) => restoreArchive(scene, false) },
  'undo a mistake': {
    size: 1,
    node: { ...archived, archiveRetainAgeMs },
    run: (scene) => restoreArchive(scene, true),
  },
  'revert all nodes': { keepsLineage: true, run: revertAll },
  'salvage the stores': { size: 1, run: lostSegments },
};
