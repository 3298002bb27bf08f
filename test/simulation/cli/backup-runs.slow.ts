/**
 * Seeded schedules of backups from a running node, a stopped one, volume snapshots and a cluster, with damage, interruptions,
 * restores and staging copies in between. After a successful run, a restore must return everything that was acknowledged before it.
 */
import assert from 'node:assert/strict';
import t from 'tap';
import { runningSource } from '../../../cli/commands/backup/running-source.js';
import type { ClusterSource } from '../../../server/index.js';
import { restoreAll, stoppedSource, storedReplicas } from '../../../server/index.js';
import { scrubRuns } from '../../../server/offline/backup-check.js';
import { copyAll, offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { Site } from '../../server/archive/reclaiming-site.js';
import { collect, textsOf } from '../../client/helpers.js';
import { backUp, backUpSource } from '../../support/back-up.js';
import { seeds } from '../../support/seeds.js';
import { Dice } from '../cluster/dice.js';

const backup = '/backup';
const request = { source: backup, data: directory, id: 'n1', clusterName };
const stepCount = 24;
const isDamaged = { code: 'DATA_CORRUPT', message: /is damaged: .* move the whole backup aside/ };

/** The content of each stream, and the entries of each named log. */
type Contents = Record<string, string>;

function copyOf(original: MemoryDisk): MemoryDisk {
  const disk = new MemoryDisk();
  disk.restore(original.snapshot());
  return disk;
}

async function stopped(site: Site, disk: MemoryDisk): Promise<ClusterSource> {
  const place = { host: 'production', type: 'stopped', location: directory } as const;
  return (
    (await site.run(stoppedSource(offlineEnvironment(site.cluster, disk), place))) ?? assert.fail()
  );
}

function running(site: Site, host = 'production'): Promise<ClusterSource> {
  return site.run(runningSource(site.admin, { host, type: 'running', location: directory }));
}

async function restored(original: Site, source: MemoryDisk): Promise<Site> {
  const disk = copyOf(source);
  const environment = offlineEnvironment(original.cluster, disk);
  assert.deepEqual((await original.run(restoreAll(environment, request))).omitted, []);
  await disk.removeTree(backup);
  // Clusters with the same seed would draw the same producer IDs and incarnations.
  const seed = original.cluster.random.bytes(4).readUInt32LE();
  const site = await Site.from(disk, original, { seed });
  await site.pass(2000);
  return site;
}

async function contentsOf(site: Site): Promise<Contents> {
  const contents = await site.contents();
  for (const { name } of (await site.run(site.admin.logs.list())).logs) {
    const texts = textsOf(await site.run(collect(site.admin.log(name).read())));
    contents[name] = texts.map((text) => text.trim()).join('');
  }
  return contents;
}

class Schedule {
  readonly #dice: Dice;
  #site: Site;
  #disk = new MemoryDisk();
  #acknowledged: Contents = {};
  #writes = 0;

  constructor(site: Site, dice: Dice) {
    this.#site = site;
    this.#dice = dice;
  }

  async write(): Promise<void> {
    const site = this.#site;
    const id = (this.#writes += 1);
    await site.run(site.create(`stream-${id}`, `text ${id}`));
    this.#acknowledged[`stream-${id}`] = `text ${id}`;
    const name = this.#dice.pick(['a', 'b']);
    if (this.#acknowledged[name] === undefined) await site.run(site.admin.logs.create(name));
    for (let i = this.#dice.between(1, 4); i > 0; i -= 1) {
      await site.run(site.admin.log(name).append(`${id};`.padEnd(30_000)));
      this.#acknowledged[name] = `${this.#acknowledged[name] ?? ''}${id};`;
    }
  }

  async reclaim(): Promise<void> {
    await this.#site.run(this.#site.churn(12));
    await this.#site.pass(40_000);
  }

  async backUp(): Promise<void> {
    await this.#withSource((source) => this.#save(source));
    await this.#check();
  }

  async interrupt(): Promise<void> {
    await this.write();
    const disk = (this.#disk = copyOf(this.#disk));
    disk.cutPowerAt(this.#dice.between(1, 150));
    await this.#withSource((source) => this.#save(source));
    this.#disk = this.#dice.chance(0.5) ? disk.crash(this.#dice.below(1000)) : disk.kill();
  }

  /** The run either succeeds with a restorable backup, or advises to start a new one. */
  async damage(): Promise<void> {
    await this.#withSource((source) => this.#save(source));
    const disk = this.#disk;
    const files = disk
      .files()
      .filter(({ path, length }) => length > 0 && !/previous-|before-/.test(path));
    const segments = files.filter(({ path }) => path.endsWith('.segment'));
    const { path, length } = this.#dice.pick(this.#dice.chance(0.7) ? segments : files);
    const kind = this.#dice.pick(['remove', 'truncate', 'flip']);
    const position = this.#dice.below(length);
    if (kind === 'remove') await disk.remove(path);
    else if (kind === 'flip') disk.flipBit(path, position);
    else await (await disk.open(path, 'write')).truncate(position);
    try {
      await this.#withSource(async (source) => {
        for (let run = kind === 'flip' ? scrubRuns : 1; run > 0; run -= 1) await this.#save(source);
      });
    } catch (error) {
      assert.match(String(error), /move the whole backup aside|use an empty directory/);
      this.#disk = new MemoryDisk();
      return;
    }
    await this.#check();
  }

  /** Restores the latest backup or an earlier one, perhaps after an interrupted attempt. */
  async restoreInPlace(): Promise<void> {
    await this.#withSource((source) => this.#save(source));
    let disk = copyOf(this.#disk);
    const saved = { ...this.#acknowledged };
    await this.write();
    if (this.#dice.chance(0.5)) await this.#withSource((source) => this.#save(source));
    if (this.#dice.chance(0.5)) {
      const cut = copyOf(disk);
      cut.cutPowerAt(this.#dice.between(1, 200));
      const attempt = { isWritten: false, onWritten: async () => void (attempt.isWritten = true) };
      const environment = offlineEnvironment(this.#site.cluster, cut);
      await this.#site.run(Promise.race([restoreAll(environment, request, attempt), cut.powerCut]));
      if (!attempt.isWritten) disk = cut.crash(this.#dice.below(1000));
    }
    this.#site = await restored(this.#site, disk);
    this.#acknowledged = saved;
  }

  /** A copy on another host backs up into the same directory. */
  async stage(): Promise<void> {
    await this.#withSource((source) => this.#save(source));
    const staging = await restored(this.#site, this.#disk);
    await staging.run(staging.create('staging', 'only'));
    const source = await running(staging, 'staging');
    const save = () =>
      staging.run(backUpSource(source, backup, { disk: this.#disk, clock: staging.cluster.clock }));
    assert.ok((await save()).kept);
    await this.backUp();
    await assert.rejects(save(), /does not continue the backup/);
  }

  async #check(): Promise<void> {
    assert.deepEqual(await contentsOf(await restored(this.#site, this.#disk)), this.#acknowledged);
  }

  async #save(source: ClusterSource): Promise<void> {
    const [disk, { clock }] = [this.#disk, this.#site.cluster];
    await clock.run(Promise.race([backUpSource(source, backup, { disk, clock }), disk.powerCut]));
  }

  async #withSource(work: (source: ClusterSource) => Promise<void>): Promise<void> {
    const site = this.#site;
    const node = site.cluster.node('n1');
    const kind =
      site.cluster.nodes.length > 1
        ? 'running'
        : this.#dice.pick(['running', 'stopped', 'crashed', 'snapshot']);
    if (kind === 'running') return work(await running(site));
    if (kind === 'snapshot') return work(await stopped(site, copyOf(node.disk)));
    if (kind === 'crashed') node.crash(this.#dice.below(1000));
    else await site.run(node.stop());
    try {
      const { writes } = node.disk;
      await work(await stopped(site, node.disk));
      assert.equal(node.disk.writes, writes);
    } finally {
      await site.run(node.start());
      await site.pass(3000);
    }
  }
}

t.test('a successful run restores everything that was acknowledged before it', async (t) => {
  const weights = {
    write: 6,
    backUp: 4,
    interrupt: 4,
    damage: 4,
    reclaim: 1,
    restoreInPlace: 1,
    stage: 1,
  };
  for (const seed of seeds(2, 40)) {
    const dice = new Dice(seed);
    const schedule = new Schedule(await Site.start({ seed, size: seed % 3 === 0 ? 3 : 1 }), dice);
    const run = async (): Promise<void> => {
      for (let step = 0; step < stepCount; step += 1) await schedule[dice.weighted(weights)]();
      await schedule.backUp();
    };
    await t.resolves(run(), `seed ${seed}`);
  }
});

t.test(
  'a run reads a share of the backup, and a bounded number of runs read all of it',
  async (t) => {
    const site = await Site.start();
    const disk = new MemoryDisk();
    const save = () => site.run(backUp(site.admin, backup, 10_000, disk));
    for (let i = 0; i < 2 * scrubRuns; i += 1)
      await site.run(site.admin.append('x'.repeat(50_000)));
    await save();
    const segments = disk
      .files()
      .map(({ path }) => path)
      .filter((path) => path.startsWith(`${backup}/log/`) && path.endsWith('.segment'));
    const opens = t.capture(disk, 'open', disk.open.bind(disk));
    const seen = new Set<string>();
    for (let run = 0; run < scrubRuns; run += 1) {
      await save();
      const paths = opens().map(({ args }) => args[0]);
      const read = segments.filter((path) => paths.includes(path));
      assert.ok(read.length <= 3, read.join());
      for (const path of read) seen.add(path);
    }
    t.equal(seen.size, 2 * scrubRuns);
    disk.flipBit(segments[5] ?? '', 9000);
    await t.rejects(async () => {
      for (let run = 0; run < scrubRuns; run += 1) await save();
    }, isDamaged);
    await t.rejects(save(), isDamaged, 'later runs fail too');
  },
);

t.test('a reverted log of the same length does not pass for its backup', async (t) => {
  const site = await Site.start();
  const disk = new MemoryDisk();
  site.killGateway();
  const revert = await copyAll(site.cluster);
  await site.run(site.cluster.client('first').append('one'));
  const { end } = await site.run(backUp(site.admin, backup, 10_000, disk));
  await revert();
  await site.run(site.cluster.client('second').append('two'));
  t.equal((await site.run(site.admin.end())).end, end);
  await t.rejects(site.run(backUp(site.admin, backup, 10_000, disk)), /does not continue/);
});

t.test('an application takes its backup back from a copy of its files that has run', async (t) => {
  const site = await Site.start();
  const disk = new MemoryDisk();
  const save = async (from: Site, host: string) =>
    from.run(backUpSource(await running(from, host), backup, { disk, clock: from.cluster.clock }));
  await save(site, 'production');
  const copy = await Site.from(copyOf(site.cluster.node('n1').disk), site);
  await copy.run(copy.create('copy', 'one'));
  await save(copy, 'staging');
  await site.run(site.create('original', 'two'));
  t.ok((await save(site, 'production')).kept);
  await t.rejects(save(copy, 'staging'), /does not continue/);
  t.same(await contentsOf(await restored(site, disk)), { original: 'two' });
});

t.test('the backup of a stopped node includes its evicted entries', async (t) => {
  const site = await Site.start({ node: { archive: 's3://bucket/shop' } });
  const { key } = await site.run(
    site.admin.logs.create('a', { retention: { retainBytes: 128 * 1024 } }),
  );
  const texts = Array.from({ length: 20 }, (_, i) => `${i};`);
  const log = site.admin.log('a');
  for (const text of texts) await site.run(log.append(text.padEnd(40_000)));
  const { disk: data } = site.cluster.node('n1');
  await site.pass(120_000);
  t.notOk(data.files().some(({ path }) => path.includes(key) && /\/0+\.segment$/.test(path)));
  const disk = new MemoryDisk();
  const source = await stopped(site, copyOf(data));
  await site.run(backUpSource(source, backup, { disk, clock: site.cluster.clock }));
  t.same(await contentsOf(await restored(site, disk)), { a: texts.join('') });
});

t.test('a log without any replica is unavailable, not empty', async (t) => {
  const original = await Site.start();
  await original.run(original.admin.logs.create('a'));
  await original.run(original.admin.log('a').append('one'));
  const disk = new MemoryDisk();
  await original.run(backUp(original.admin, backup, 10_000, disk));
  await original.run(restoreAll(offlineEnvironment(original.cluster, disk), request));
  for (const { name, location } of await storedReplicas(disk, directory))
    if (name === 'a') await disk.removeTree(location);
  const site = await Site.from(disk, original);
  const log = site.admin.log('a');
  await t.rejects(site.run(collect(log.read())), { code: 'UNAVAILABLE' });
  const timeoutMs = 10_000;
  await t.rejects(
    site.run(log.readPage({ offset: 0, limit: 100, timeoutMs })),
    /no running replica/,
  );
  await t.rejects(site.run(log.end({ linearizable: false, timeoutMs })), /no running replica/);
});
