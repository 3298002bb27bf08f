/** Backups of a cluster that reclaims space. */
import assert from 'node:assert/strict';
import t from 'tap';
import { runningSource } from '../../../cli/commands/backup/running-source.js';
import { runBackup } from '../../../server/index.js';
import { hasUnfinishedRun } from '../../../server/offline/backup-progress.js';
import type { BackupUpdate } from '../../../server/offline/backup-update.js';
import { recoverCluster } from '../../../server/offline/recover-logs.js';
import { storedReplicas } from '../../../server/offline/named-logs.js';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { verifyDirectory } from '../../../server/offline/verify-directory.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { clusterName, directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { Site } from '../../server/archive/reclaiming-site.js';
import { collect, textsOf } from '../../client/helpers.js';
import { backUp } from '../../support/back-up.js';
import { sized } from '../../support/sizes.js';

const backup = '/backup';
const smallSegmentBytes = 65_536;

const machinesBackup = `${backup}/logs/_machines`;

/** Returns the update of the default log. */
const save = (site: Site, disk: MemoryDisk) => site.run(backUp(site.admin, backup, 10_000, disk));

/** Backs up all logs, and returns the update of the reserved one. */
async function saveMachines(site: Site, disk: MemoryDisk): Promise<BackupUpdate> {
  const source = await site.run(
    runningSource(site.admin, { host: 'test', type: 'cluster', location: 'cluster' }, 10_000),
  );
  const updates = new Map<string, BackupUpdate>();
  const { clock } = site.admin.environment;
  const { failures } = await site.run(
    runBackup({ disk, clock }, source, backup, 'all', {
      onCopied: async (_log, path, update) => void updates.set(path, update),
    }),
  );
  assert.deepEqual([...failures], []);
  return updates.get(machinesBackup) ?? assert.fail();
}

/** Verifies a backup, and returns another disk on which it is restored. */
async function restoredDisk(
  site: Site,
  source: MemoryDisk,
  from = backup,
  upTo?: 'cut',
): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  disk.restore(source.snapshot());
  assert.deepEqual((await verifyDirectory(disk, from)).problems, []);
  const request = { source: from, data: directory, id: 'n1', clusterName, ...(upTo && { upTo }) };
  const { omitted } = await site.run(restoreAll(offlineEnvironment(site.cluster, disk), request));
  assert.deepEqual(omitted, []);
  return disk;
}

async function restored(site: Site, disk: MemoryDisk, from = backup): Promise<Site> {
  return Site.from(await restoredDisk(site, disk, from), site);
}

/** Reclaiming passes everything that was written so far. */
async function moveOn(site: Site): Promise<void> {
  await site.run(site.churn(12));
  await site.pass(40_000);
}

/** Trims the default log past its present end, without appending an entry. It needs small segments. */
async function trimEntries({ admin, cluster }: Site): Promise<void> {
  const trim = async (): Promise<void> => {
    const { end } = await admin.end();
    const cursor = admin.cursor('c'.repeat(250));
    while ((await admin.end()).end < end + 2 * smallSegmentBytes) {
      await cursor.save(end);
      await cursor.remove();
    }
    assert.ok((await admin.trim((await admin.end()).end)).firstOffset > end);
  };
  await cluster.clock.run(trim());
}

/** A backup with the stream `old`, which the log has left behind. */
async function leftBehind(hasOwnEntry = false, options: ClusterOptions = {}) {
  const site = await Site.start(
    hasOwnEntry ? { node: { segmentBytesMax: smallSegmentBytes } } : options,
  );
  const disk = new MemoryDisk();
  if (hasOwnEntry) await site.run(site.admin.append('own'));
  await site.run(site.create('old', 'one'));
  await save(site, disk);
  if (hasOwnEntry) await trimEntries(site);
  await site.run(site.create('new', 'two'));
  await moveOn(site);
  return { site, disk };
}

t.test('a backup continues after reclaiming has passed its end', async (t) => {
  const { site, disk } = await leftBehind();
  const { from, end, kept } = await saveMachines(site, disk);
  t.ok(from > 1e6);
  t.equal(kept, undefined);
  t.match(await saveMachines(site, disk), { from: end, end }, 'the next run is incremental');
  const second = await restored(site, disk);
  t.same(await second.contents(), { old: 'one', new: 'two' });
  await moveOn(second);
  t.ok((await second.localBytes()) < 200_000, 'the restored cluster reclaims');
});

t.test('a backup that is never left behind follows the live data', async (t) => {
  const site = await Site.start();
  const disk = new MemoryDisk();
  await site.run(site.create('live', 'one'));
  for (let round = 0; round < 5; round += 1) {
    await site.run(site.churn(3));
    await site.run(site.log.cursor('reader').save(await site.end()));
    await site.run(site.gateway.parts.machine.snapshot());
    const { end } = await saveMachines(site, disk);
    await site.pass(6000);
    const [node] = (await site.run(site.log.status())).nodes;
    t.ok(node?.reachable && node.firstOffset <= end);
  }
  t.ok((await verifyDirectory(disk, machinesBackup)).bytes < 800_000);
  t.same(await (await restored(site, disk)).contents(), { live: 'one' });
});

t.test('entries that only the previous backup has are kept', async (t) => {
  const { site, disk } = await leftBehind(true);
  const { kept = '' } = await save(site, disk);
  t.match(kept, /^\/backup\/before-\d{16}$/);
  t.same(await (await restored(site, disk)).contents(), { old: 'one', new: 'two' });
  const { admin, cluster } = await restored(site, disk, kept);
  t.ok(textsOf(await cluster.clock.run(collect(admin.read()))).includes('own'));
  await moveOn(site);
  t.equal((await save(site, disk)).kept, undefined);
  await restoredDisk(site, disk, kept);
});

t.test('a gap with an entry of the application is an error', async (t) => {
  const { site, disk } = await leftBehind(true);
  await site.run(site.admin.append('never backed up'));
  await trimEntries(site);
  await t.rejects(save(site, disk), { code: 'OFFSET_TRIMMED' });
  const { admin, cluster } = await Site.from(await restoredDisk(site, disk, backup, 'cut'), site);
  t.same(textsOf(await cluster.clock.run(collect(admin.read()))), ['own']);
});

for (const hasOwnEntry of sized([true], [false, true])) {
  const what = hasOwnEntry ? 'set aside' : 'removed';
  t.test(`a crash or a full disk leaves a backup while the old one is ${what}`, async (t) => {
    const { site, disk: original } = await leftBehind(hasOwnEntry);
    const [replaced, log] = hasOwnEntry ? [backup, site.admin] : [machinesBackup, site.log];
    const ends = [
      (await verifyDirectory(original, replaced)).endOffset,
      (await site.run(log.end())).end,
    ];
    const copy = (): MemoryDisk => {
      const disk = new MemoryDisk();
      disk.restore(original.snapshot());
      return disk;
    };
    const seen = new Set<number>();
    const check = async (disk: MemoryDisk, upTo?: 'cut'): Promise<void> => {
      seen.add((await verifyDirectory(disk, replaced)).endOffset);
      await restoredDisk(site, disk, backup, upTo);
      await save(site, disk);
      assert.equal((await verifyDirectory(disk, replaced)).endOffset, ends[1]);
      const paths = disk.files().map(({ path }) => path);
      assert.ok(!paths.some((path) => path.includes('replacement')));
      const kept = /^\/backup\/before-\d+/m.exec(paths.join('\n'))?.[0];
      assert.equal(kept !== undefined, hasOwnEntry);
      if (kept === undefined) return;
      const { ok, endOffset } = await verifyDirectory(disk, kept);
      assert.deepEqual([ok, endOffset], [true, ends[0]]);
    };
    for (let nth = 1, isCut = true; isCut; nth += sized(3, 1)) {
      const disk = copy();
      disk.cutPowerAt(nth);
      const saved = backUp(site.admin, backup, 10_000, disk);
      await site.run(Promise.race([saved, disk.powerCut]));
      isCut = disk.operations >= nth;
      await check(nth % 2 === 0 ? disk.crash(nth) : disk.kill());
    }
    t.same([...seen], ends);
    let failures = 0;
    for (let spareBytes = 0; spareBytes < 150_000; spareBytes += 15_000) {
      const disk = copy();
      disk.roomBytes = disk.usedBytes + spareBytes;
      await save(site, disk).catch((error: { code: string }) => {
        assert.equal(error.code, 'RESOURCE_EXHAUSTED');
        failures += 1;
      });
      disk.roomBytes = Infinity;
      await check(disk, 'cut');
    }
    t.ok(failures > 1);
    t.same([...seen], ends);
  });
}

t.test('a backup with only a part of a run is marked as unfinished', async (t) => {
  const site = await Site.start({ node: { keepHistory: true } });
  const original = new MemoryDisk();
  const { end: before } = await save(site, original);
  for (let count = 0; count < 12; count += 1)
    await site.run(site.admin.append('x'.repeat(100_000)));
  const { end: after } = await site.run(site.admin.end());
  let partial = 0;
  for (let nth = 1, isCut = true; isCut; nth += sized(nth, 7)) {
    const cut = new MemoryDisk();
    cut.restore(original.snapshot());
    cut.cutPowerAt(nth);
    await site.run(Promise.race([backUp(site.admin, backup, 10_000, cut), cut.powerCut]));
    isCut = cut.operations >= nth;
    const disk = cut.crash(nth);
    const { endOffset } = await verifyDirectory(disk, backup);
    if (endOffset > before && endOffset < after) {
      assert.ok(await hasUnfinishedRun(disk, backup));
      partial += 1;
    }
    await save(site, disk);
    assert.ok(!(await hasUnfinishedRun(disk, backup)));
  }
  t.ok(partial > 0);
});

t.test('after a restore or a recovery, the backup of the earlier history is kept', async (t) => {
  const { site, disk } = await leftBehind();
  const refused = { code: 'DATA_CORRUPT', message: /does not continue the backup/ };
  const contentsIn = async (source: MemoryDisk, from?: string) =>
    (await restored(site, source, from)).contents();
  const [fork, rival] = [await restored(site, disk), await restored(site, disk)];
  await fork.run(fork.create('forked', 'three'));
  for (const each of [fork, rival]) await moveOn(each);
  // The default log continues its backup, but reclaiming has passed the end of the reserved one.
  const { endOffset } = await verifyDirectory(disk, machinesBackup);
  const { kept = '' } = await saveMachines(fork, disk);
  t.match(kept, /^\/backup\/logs\/_machines\/previous-\d{4}-\d\d-\d\d-\d+$/, 'restored at its end');
  t.same(await contentsIn(disk), { old: 'one', forked: 'three' });
  t.has(await verifyDirectory(disk, kept), { ok: true, endOffset });
  t.equal((await save(fork, disk)).kept, undefined);
  t.ok((await save(rival, disk)).kept);
  t.same(await contentsIn(disk), { old: 'one' });
  t.ok((await save(fork, disk)).kept, 'a displaced lineage returns');
  await t.rejects(save(rival, disk), refused, 'two restored copies do not take turns');
  await site.run(site.admin.append('the default logs differ too'));
  t.ok((await save(site, disk)).kept, 'the original cluster returns');
  for (const copy of [fork, rival]) await t.rejects(save(copy, disk), refused);
  t.same(await contentsIn(disk), { old: 'one', new: 'two' });

  const later = new MemoryDisk();
  await save(site, later);
  const ofOriginal = (await save(fork, later)).kept;
  t.same(
    await contentsIn(later, ofOriginal),
    { old: 'one', new: 'two' },
    'restored before its end',
  );

  const last = new MemoryDisk();
  await save(site, last);
  const { clock, random, nodes } = site.cluster;
  site.killGateway();
  await site.cluster.close();
  const survivor = nodes[0]?.disk ?? assert.fail();
  const environment = { disk: survivor, clock, random };
  await site.run(recoverCluster(environment, { data: directory, id: 'n1', clusterName }));
  const recovered = await Site.from(survivor, site);
  await moveOn(recovered);
  t.ok((await recovered.localBytes()) < 200_000, 'the recovered cluster reclaims');
  t.ok((await saveMachines(recovered, last)).kept, 'recovered');
  t.same(await contentsIn(last), { old: 'one', new: 'two' });
});

t.test('a crash leaves a whole backup while one history displaces another', async (t) => {
  const site = await Site.start({ node: { keepHistory: true } });
  const saveAll = ({ admin }: Site, disk: MemoryDisk) => backUp(admin, backup, 10_000, disk);
  const [early, original] = [new MemoryDisk(), new MemoryDisk()];
  await save(site, early);
  await site.run(site.admin.logs.create('old'));
  await site.run(saveAll(site, original));
  // The new history is longer, so the old end lies inside one of its batches.
  const fork = await restored(site, early);
  await fork.run(fork.admin.append('two'.repeat(5000)));
  await fork.run(fork.admin.changeMembers({ type: 'finalize' }));
  await fork.run(fork.admin.logs.create('new'));
  const logsAfterRestore = async (source: MemoryDisk, path: string): Promise<string> => {
    const disk = new MemoryDisk();
    disk.restore(source.snapshot());
    const { clock, random } = fork.cluster;
    const environment = { disk, clock, random, openStore: () => assert.fail() };
    const request = { source: path, data: directory, id: 'n1', clusterName };
    assert.deepEqual((await fork.run(restoreAll(environment, request))).omitted, []);
    return (await storedReplicas(disk, directory))
      .map(({ name }) => name)
      .filter((name) => name !== '_machines')
      .join();
  };
  const seen = new Set<string>();
  for (let nth = 1, isCut = true; isCut; nth += sized(3, 1)) {
    const cut = new MemoryDisk();
    cut.restore(original.snapshot());
    cut.cutPowerAt(nth);
    await fork.run(Promise.race([saveAll(fork, cut), cut.powerCut]));
    isCut = cut.operations >= nth;
    for (const disk of [cut.crash(nth), cut.kill()]) {
      seen.add(await logsAfterRestore(disk, backup));
      await fork.run(saveAll(fork, disk));
      const names = (await disk.list(backup)).filter((name) => /^(previous|repl)/.test(name));
      assert.equal(names.length, 1, names.join());
      assert.equal(await logsAfterRestore(disk, backup), 'new');
      assert.equal(await logsAfterRestore(disk, `${backup}/${names[0]}`), 'old');
    }
  }
  t.same([...seen], ['old', 'new']);
});

t.test('a slow backup of a busy cluster has a complete snapshot', async (t) => {
  const site = await Site.start({ size: 3 });
  const { cluster } = site;
  const text = 'live '.repeat(40_000);
  await site.run(site.create('live', text));
  const disk = new MemoryDisk({ delay: () => cluster.sleep(10) });
  const busy = { isOver: false };
  const writing = (async () => {
    while (!busy.isOver) await site.churn(1);
  })();
  const starts = new Set<number>();
  for (let round = 0; round < 2; round += 1) {
    await site.pass(2000);
    starts.add((await saveMachines(site, disk)).from);
    t.equal((await (await restored(site, disk)).contents())['live'], text);
  }
  busy.isOver = true;
  await site.run(writing);
  t.equal(starts.size, 2);
});

t.test('a restored cluster keeps its history if the original did', async (t) => {
  const { site, disk } = await leftBehind(false, { node: { keepHistory: true } });
  await save(site, disk);
  const second = await restored(site, disk);
  await moveOn(second);
  t.equal(await second.localBytes(), await second.end());
});

t.test('a named log is followed too, and a new log of the same name is refused', async (t) => {
  const { cluster, admin: root } = await Site.start();
  await cluster.clock.run(root.logs.create('a'));
  const site = await Site.on(cluster, 1, 'a');
  const disk = new MemoryDisk();
  const saveAlone = async (): Promise<BackupUpdate> => {
    const place = { host: 'test', type: 'cluster', location: 'cluster' } as const;
    const source = await site.run(runningSource(cluster.client(), place));
    const updates: BackupUpdate[] = [];
    await site.run(
      runBackup(
        { disk, clock: cluster.clock },
        source,
        backup,
        { log: 'a' },
        {
          onCopied: async (_log, _path, update) => void updates.push(update),
        },
      ),
    );
    return updates[0] ?? assert.fail();
  };
  await site.run(site.create('old', 'one'));
  await site.run(backUp(root, backup, 10_000, disk));
  await moveOn(site);
  const { from, end } = await saveAlone();
  t.ok(from > 1e6);
  await t.rejects(restoredDisk(site, disk), /later writes of a; .*--until end/);
  await t.rejects(restoredDisk(site, disk, backup, 'cut'), 'the copy of the cut is gone');
  site.killGateway();
  await site.run(root.logs.delete('a'));
  await site.run(root.logs.create('a'));
  await moveOn(await Site.on(cluster, 1, 'a'));
  await t.rejects(saveAlone(), { code: 'WRONG_CLUSTER' });
  t.has(await verifyDirectory(disk, `${backup}/logs/a`), { ok: true, endOffset: end });
});

t.test('the policy survives a restore if only a named log has machines', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const admin = cluster.client('root');
  const disk = new MemoryDisk();
  await cluster.clock.run(admin.logs.create('a'));
  await cluster.clock.pass(3000);
  await cluster.clock.run(backUp(admin, backup, 10_000, disk));
  const second = await restored(await Site.on(cluster, 1, 'a'), disk);
  await moveOn(second);
  t.ok((await second.localBytes()) < 200_000);
});
