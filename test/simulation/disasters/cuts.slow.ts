/** A restored backup or archive is a state that the whole cluster had at one moment. */
import assert from 'node:assert/strict';
import t from 'tap';
import { runningSource } from '../../../cli/commands/backup/running-source.js';
import { replaceFile } from '../../../server/disk/json-file.js';
import { restoreAll, runBackup } from '../../../server/index.js';
import { uniform } from '../../../testing/delays.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { backUp } from '../../support/back-up.js';
import { seeds } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';
import { Dice } from '../cluster/dice.js';
import { Chains, copyOf } from './chains.js';

const archive = 's3://bucket/site';
const backup = '/backup';
const never = new AbortController().signal;

/** Clocks differ by minutes, and each node has its own latency. */
async function unevenCluster(seed: number, archiveIntervalMs?: number): Promise<Chains> {
  const dice = new Dice(seed);
  const node = archiveIntervalMs === undefined ? {} : { archive, archiveIntervalMs };
  const chains = await Chains.start(dice, { seed, node, diskDelayMs: () => dice.below(4) });
  for (const each of chains.site.cluster.nodes) {
    each.clock.jump(dice.between(-300_000, 300_000));
    each.slow(uniform(0, dice.scaled(0.5, 10)));
  }
  return chains;
}

function save(chains: Chains, disk: MemoryDisk): Promise<unknown> {
  return backUp(chains.site.admin, backup, 10_000, disk);
}

/** Cuts the power of a node for a moment, or pauses it. */
async function strike({ site }: Chains, dice: Dice): Promise<void> {
  const node = dice.pick(site.cluster.nodes);
  await site.cluster.sleep(dice.below(300));
  if (dice.chance(0.3)) return node.pause(dice.scaled(20, 2000));
  node.crash(dice.below(1000));
  await site.cluster.sleep(dice.below(500));
  await node.start();
  node.clock.jump(dice.between(-300_000, 300_000));
}

/** Reclaiming passes all that the reserved log has, so its backup must be replaced. */
async function reclaim({ site }: Chains): Promise<void> {
  await site.run(site.churn(12));
  await site.pass(40_000);
}

for (const seed of seeds(2, 40)) {
  t.test(`no restore of a backup breaks a chain, seed ${seed}`, async (t) => {
    const dice = new Dice(seed).stream('operator');
    const chains = await unevenCluster(seed);
    const { site } = chains;
    let disk = new MemoryDisk();
    await site.run(save(chains, disk));
    let promised = 0;
    for (let round = 0; round < 5; round += 1) {
      if (dice.chance(0.4)) await reclaim(chains);
      chains.resume();
      await site.pass(200);
      const before = chains.acknowledged.length;
      const losesPower = dice.chance(0.4);
      if (losesPower) (disk = copyOf(disk)).cutPowerAt(1 + dice.below(250));
      const running = save(chains, disk).then(
        () => 'done',
        () => 'failed',
      );
      const [result] = await site.run(
        Promise.all([
          Promise.race([running, ...(losesPower ? [disk.powerCut] : [])]),
          dice.chance(0.4) && strike(chains, dice),
        ]),
      );
      await chains.pause();
      if (losesPower) disk = disk.crash(dice.below(1000));
      if (result === 'done') promised = before;
      const upTo = result === 'failed' ? ({ upTo: 'cut' } as const) : {};
      const restored = await chains.restore({ source: backup, ...upTo }, disk).catch((error) => {
        // The mark of an earlier failed run stays until a run succeeds.
        assert.notEqual(result, 'done', error);
        return chains.restore({ source: backup, upTo: 'cut' }, disk);
      });
      t.strictSame([chains.brokenIn(restored), chains.lostIn(restored, promised)], [[], []]);
    }
    t.ok(promised > 0, `${promised} writes were backed up`);
  });

  t.test(`no restore of an archive breaks a chain, seed ${seed}`, async (t) => {
    const dice = new Dice(seed).stream('operator');
    const chains = await unevenCluster(seed, 1000);
    const { site } = chains;
    for (let round = 0; round < 3; round += 1) {
      if (dice.chance(0.3)) await reclaim(chains);
      chains.resume();
      if (dice.chance(0.6)) await site.run(strike(chains, dice));
      await site.pass(dice.below(1500));
      const restored = await chains.restore({ source: archive, upTo: 'cut' });
      await chains.pause();
      t.strictSame(chains.brokenIn(restored), []);
    }
    await site.pass(10_000);
    const restored = await chains.restore({ source: archive });
    t.strictSame([chains.lostIn(restored), restored.warnings], [[], []]);
  });
}

t.test('a cut includes an entry that only a follower knows to be committed', async (t) => {
  const { site } = await Chains.start(new Dice(1), {});
  const { cluster } = site;
  await site.run(site.admin.append('first'));
  await site.pass(1000);
  for (const id of ['n2', 'n3']) cluster.peers.setDelay(id, 'n1', () => 100);
  const taking = cluster.node('n1').service.takeCut({}, never);
  await site.pass(60);
  const appending = site.admin.append('revealed');
  await site.pass(20);
  const [leader, follower] = await Promise.all(['n1', 'n3'].map((id) => cluster.node(id).status()));
  assert.ok(leader && follower && follower.commitOffset > leader.commitOffset);
  const { logs } = await site.run(taking);
  t.equal(logs[0]?.end, (await site.run(appending)).end);
});

t.test('cuts succeed under load, and delay writes by about a round trip', async (t) => {
  const dice = new Dice(1);
  const chains = await Chains.start(dice, { diskDelayMs: () => 1 });
  const { site } = chains;
  for (const node of site.cluster.nodes) node.slow(() => 2);
  chains.resume();
  // These keep the default log and `wide` from being still for a round trip.
  let isLoading = true;
  const load = async (): Promise<void> => {
    for (; isLoading; await site.cluster.sleep(1))
      for (const log of [site.admin, site.admin.log('wide')]) void log.append('load');
  };
  const loading = load();
  await site.pass(500);
  chains.slowestMs = 0;
  await site.pass(300);
  const usualMs = chains.slowestMs;
  const cut = () => site.cluster.node('n1').service.takeCut({}, never);
  for (let i = 0; i < 10; i += 1)
    await site.run(Promise.all([cut(), site.cluster.sleep(5).then(cut)]));
  isLoading = false;
  await site.run(loading);
  await chains.pause();
  t.ok(chains.slowestMs <= usualMs + 40, `${chains.slowestMs} ms, and ${usualMs} ms without cuts`);
});

t.test('a hold ends by itself, and the next one has to wait', async (t) => {
  const chains = await Chains.start(new Dice(1), {});
  const { site } = chains;
  const { cuts } = site.cluster.node('n2').host;
  const hold = () => site.run(cuts.ask({ step: 'hold', ends: [], holdMs: 60_000 }, cuts.keys));
  await hold();
  await site.run(chains.write('wide'));
  t.ok(chains.slowestMs > 400 && chains.slowestMs < 700, `held for ${chains.slowestMs} ms`);
  chains.slowestMs = 0;
  const ends = await hold();
  await site.run(chains.write('wide'));
  t.ok(chains.slowestMs < 100, `not held again: ${chains.slowestMs} ms`);
  const confirmed = await site.run(cuts.ask({ step: 'confirm', ends }, cuts.keys));
  const { logs } = await site.run(site.admin.logs.list());
  t.strictSame(
    ends.filter(({ key }) => !confirmed.some((end) => end.key === key)).map(({ key }) => key),
    [logs.find(({ name }) => name === 'wide')?.key],
    'an end that has moved is not confirmed',
  );
});

t.test('a backup that loses power at any point restores one of two runs, whole', async (t) => {
  const chains = await Chains.start(new Dice(1), {});
  const { site } = chains;
  const writeToAll = async (): Promise<void> => {
    for (const log of ['narrow', '_machines', '_default', 'wide', '_machines'] as const)
      await site.run(chains.write(log));
  };
  const first = new MemoryDisk();
  await writeToAll();
  await site.run(save(chains, first));
  await writeToAll();
  await reclaim(chains);
  const lostCounts = new Set<number>();
  for (let at = 1, isCut = true; isCut; at += sized(7, 1)) {
    const cut = copyOf(first);
    cut.cutPowerAt(at);
    await site.run(Promise.race([save(chains, cut), cut.powerCut]));
    isCut = cut.operations >= at;
    const disk = cut.crash(at);
    lostCounts.add(chains.lostIn(await chains.restore({ source: backup }, disk)).length);
    if (at % 3 !== 0) continue;
    await site.run(save(chains, disk));
    assert.deepEqual(chains.lostIn(await chains.restore({ source: backup }, disk)), []);
  }
  t.strictSame([...lostCounts], [5, 0]);
});

t.test('while a log has no quorum, the others are copied, and a restore must choose', async (t) => {
  const chains = await Chains.start(new Dice(1), { node: { archive, archiveIntervalMs: 5000 } });
  const { site } = chains;
  const disk = new MemoryDisk();
  await site.run(chains.write('narrow'));
  await site.run(save(chains, disk));
  await site.pass(10_000);
  site.cluster.node('n3').crash();
  await site.run(chains.write('_default'));
  await site.pass(20_000);
  const soon = await chains.restore({ source: archive });
  t.equal(chains.lostIn(soon).length, 1);
  t.match(soon.warnings, [/later writes of _default\b.*, which a restore leaves out; --until end/]);
  const [leader] = (await site.run(site.admin.status())).nodes.filter(
    (node) => node.reachable && node.role === 'leader',
  );
  t.ok(leader?.reachable && (leader.archive?.lagMs ?? 0) > 10_000, 'the status shows the lag');

  await site.run(chains.write('_machines'));
  await site.run(site.churn(12));
  await site.pass(70_000);
  await site.run(chains.write('_default'));
  await site.pass(10_000);
  await t.rejects(site.run(save(chains, disk)));
  const lost = chains.acknowledged.slice(1);
  for (const source of [backup, archive]) {
    await t.rejects(chains.restore({ source }, disk), {
      code: 'CONFIG_INVALID',
      message: /later writes of _default, _machines; .*--until cut, which loses .*--until end/,
    });
    t.strictSame(chains.lostIn(await chains.restore({ source, upTo: 'cut' }, disk)), lost);
    t.strictSame(chains.lostIn(await chains.restore({ source, upTo: 'end' }, disk)), []);
  }

  await site.run(site.cluster.node('n3').start());
  await site.pass(10_000);
  await site.run(save(chains, disk));
  for (const source of [backup, archive]) {
    const restored = await chains.restore({ source }, disk);
    t.strictSame([chains.lostIn(restored), restored.warnings], [[], []]);
  }
  t.strictSame(
    disk.files().filter(({ path }) => path.includes('replacement')),
    [],
  );
});

t.test(
  'runs that leave an old cut in place, as those of 0.13.0, are not dropped silently',
  async (t) => {
    const chains = await Chains.start(new Dice(1), {});
    const { site } = chains;
    const disk = new MemoryDisk();
    await site.run(save(chains, disk));
    const oldCut = disk.contentOf(`${backup}/cut`);
    await site.run(chains.write('_machines'));
    await site.run(save(chains, disk));
    await replaceFile(disk, backup, 'cut', [oldCut]);
    await t.rejects(chains.restore({ source: backup }, disk), /later writes of _machines;/);
    t.strictSame(chains.lostIn(await chains.restore({ source: backup, upTo: 'end' }, disk)), []);
  },
);

t.test('a single log is restored as far as it was copied', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const client = cluster.client();
  const environment = offlineEnvironment(cluster, new MemoryDisk());
  const work = async (): Promise<void> => {
    await backUp(client, backup, 10_000, environment.disk);
    const { end } = await client.append('later');
    const source = await runningSource(client, {
      host: 'test',
      type: 'cluster',
      location: 'cluster',
    });
    await runBackup(environment, source, backup, 'default', { async onCopied() {} });
    const request = { source: backup, data: '/data', id: 'n1', clusterName: 'test' };
    t.equal((await restoreAll(environment, request)).restored.endOffset, end);
  };
  await cluster.clock.run(work());
});

t.test('a single write long after the last cut is not given up unasked', async (t) => {
  const chains = await Chains.start(new Dice(1), { node: { archive, archiveIntervalMs: 1000 } });
  const { site } = chains;
  await site.pass(5000);
  site.cluster.node('n3').crash();
  await site.pass(70_000);
  await site.run(chains.write('_default'));
  await site.pass(5000);
  await t.rejects(chains.restore({ source: archive }), /later writes of _default.*--until end/);
});

t.test('a failed run keeps its new copy of a reclaimed log beside the old one', async (t) => {
  const chains = await Chains.start(new Dice(1), {});
  const { site } = chains;
  const disk = new MemoryDisk();
  await site.run(chains.write('_machines'));
  await site.run(save(chains, disk));
  const later = await site.run(chains.write('_machines'));
  await reclaim(chains);
  site.cluster.node('n3').crash();
  await t.rejects(site.run(save(chains, disk)));
  t.ok(disk.files().some(({ path }) => path.includes('replacement.uncut')));
  t.strictSame(chains.lostIn(await chains.restore({ source: backup, upTo: 'cut' }, disk)), [later]);
  t.strictSame(chains.lostIn(await chains.restore({ source: backup, upTo: 'end' }, disk)), []);
  await site.run(site.cluster.node('n3').start());
  await site.run(save(chains, disk));
  t.strictSame(
    disk.files().filter(({ path }) => path.includes('replacement')),
    [],
  );
});

t.test('an archive loses about one interval, and nothing after all nodes stop', async (t) => {
  const intervalMs = 20_000;
  const chains = await Chains.start(new Dice(1), {
    node: { archive, archiveIntervalMs: intervalMs },
  });
  const { site } = chains;
  let uploads = 0;
  site.cluster.objectStore(archive).onRequest = (operation, name) => {
    if (operation === 'put' && name.includes('/tail/')) uploads += 1;
  };
  const everySecond = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i += 1) {
      await site.run(Promise.all([chains.write('_default'), chains.write('_machines')]));
      await site.pass(1000);
    }
  };
  await everySecond(30);
  uploads = 0;
  for (let i = 0; i < 8; i += 1) {
    await everySecond(13);
    const lost = chains.lostIn(await chains.restore({ source: archive })).length / 2;
    t.ok(lost <= intervalMs / 1000 + 2, `the writes of ${lost} s are lost`);
  }
  t.ok(uploads <= 6, `${uploads} uploads in five intervals`);
  await site.run(chains.write('_machines'));
  const lastMs = site.cluster.clock.wallMs();
  await site.run(Promise.all(site.cluster.nodes.map((node) => node.stop())));
  const restored = await chains.restore({ source: archive });
  t.strictSame([chains.lostIn(restored), restored.warnings], [[], []]);
  t.ok(restored.timeMs > lastMs - 100, 'the reported time is that of the last write to any log');
});
