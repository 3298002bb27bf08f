/** The steps by which machines leave a log of an earlier release, and their order. */
import assert from 'node:assert/strict';
import t from 'tap';
import type { Test } from 'tap';
import { internal } from '../../../client/internal.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { rolesPeerVersion } from '../../../proto/versions.js';
import { loadIdentity, saveIdentity } from '../../../server/identity/identity.js';
import { storedReplicas } from '../../../server/offline/named-logs.js';
import { CatalogueReader } from '../../../server/node/logs/catalogue-reader.js';
import { peerVersions } from '../../../server/raft/types.js';
import { verifyWholeDirectory } from '../../../server/offline/verify-logs.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { MigrationSite } from './migration-site.js';
import type { MixedLog } from './mixed-log.js';

const archive = 's3://bucket/old';
const jobs = 'loglog/jobs';
const jobsCursor = `machine/${jobs}`;
const placeholder = 'machine/loglog/migrated-jobs';

function commands(log: MixedLog, count: number): void {
  for (let i = 0; i < count; i += 1) log.command('m', `command ${i}`, 5000);
}

function usual(log: MixedLog): void {
  log.entry('first');
  commands(log, 40);
  log.entry('last');
}

async function lastRelease(
  t: Test,
  options: ClusterOptions,
  fill: (log: MixedLog) => Promise<void> | void = usual,
) {
  const site = await MigrationSite.ofLastRelease(options, fill);
  t.teardown(() => site.cluster.close());
  return site;
}

async function running(t: Test, options: ClusterOptions) {
  const site = new MigrationSite(options);
  await site.cluster.begin();
  t.teardown(() => site.cluster.close());
  return site;
}

async function first<Item>(items: AsyncIterable<Item>): Promise<Item> {
  for await (const item of items) return item;
  throw new Error('there is an item');
}

const hasCopy = ({ disk }: { disk: { files(): { path: string }[] } }): boolean =>
  disk.files().some(({ path }) => /\/logs\/.*\.segment$/.test(path));

t.test('a named log records the new version only after the default log', async (t) => {
  const site = await running(t, {});
  const { admin, cluster } = site;
  await site.run(admin.logs.create('alone', { nodes: ['n1'] }));
  await site.run(admin.log('alone').append('entry'));
  const node = cluster.node('n1');
  node.kill();
  const [{ location } = assert.fail()] = await site.run(storedReplicas(node.disk, directory));
  const identity = (await site.run(loadIdentity(node.disk, location))) ?? assert.fail();
  await site.run(
    saveIdentity(node.disk, location, { ...identity, bootstrapVersion: rolesPeerVersion }),
  );
  // This is what a node sees while it is the only one with the new release.
  const version = t.intercept(CatalogueReader.prototype, 'version', {
    get: () => rolesPeerVersion,
  });
  site.start([node]);
  const versionOfLog = async () => {
    await cluster.clock.pass(5000);
    const { nodes } = await site.run(admin.log('alone').status());
    return nodes.map((each) => each.reachable && each.clusterVersion);
  };
  t.same(await versionOfLog(), [rolesPeerVersion]);
  version.restore();
  t.same(await versionOfLog(), [peerVersions.min]);
});

t.test('it completes with one voter down, which gets the log when it returns', async (t) => {
  const site = await lastRelease(t, {});
  const n3 = site.cluster.node('n3');
  site.start(site.cluster.others(n3));
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  site.start();
  await site.pass(10_000);
  t.ok(hasCopy(n3));
  site.cluster.node('n1').crash();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
});

t.test(
  'no machine writes while only the builder has the copy, and losing it loses nothing',
  async (t) => {
    const site = await lastRelease(t, { diskDelayMs: () => 5 });
    const { cluster } = site;
    site.start();
    await cluster.until('a copy', () => cluster.founders.some(hasCopy));
    const builder = cluster.founders.find(hasCopy) ?? assert.fail();
    const builderKey = builder.disk
      .files()
      .find(({ path }) => path.includes('/logs/'))
      ?.path.split('/')[3];
    // The others keep the default log, but cannot create a replica of this one.
    for (const { disk } of cluster.others(builder)) {
      const make = disk.makeDirectory.bind(disk);
      disk.makeDirectory = (path) =>
        path.includes(`${builderKey}/log`)
          ? cluster.sleep(8000).then(() => make(path))
          : make(path);
    }
    let isOpen = false;
    const opened = site.open('m').finally(() => (isOpen = true));
    await site.pass(4000);
    await site.checkServedByQuorum();
    t.notOk(isOpen);
    t.same(await site.run(site.cursorNames()), ['machine/m']);
    builder.crash();
    t.same((await site.run(opened)).store.get('lines'), site.old.lines.get('m'));
  },
);

t.test('an interrupted copy is not reported as damage', async (t) => {
  const site = await lastRelease(t, { size: 1, diskDelayMs: () => 5 });
  const { cluster } = site;
  const node = cluster.node('n1');
  site.start();
  await cluster.until('a copy', () => hasCopy(node));
  node.kill();
  t.notOk(node.disk.files().some(({ path }) => /\/logs\/.*\/identity$/.test(path)));
  const environment = { disk: node.disk, clock: cluster.clock, openStore: () => assert.fail() };
  t.same((await site.run(verifyWholeDirectory(environment, directory))).problems, []);
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
});

t.test('without space for the copy, a node names it, and raises no version', async (t) => {
  const site = await lastRelease(t, {});
  const disks = site.cluster.founders.map(({ disk }) => disk);
  const segments = () =>
    disks.map((disk) =>
      disk
        .contentOf(disk.files().findLast(({ path }) => path.endsWith('.segment'))?.path ?? '')
        .includes('"version"'),
    );
  for (const disk of disks) disk.roomBytes = disk.usedBytes + 400_000;
  site.start();
  await site.pass(30_000);
  t.match(site.warnings[0], /waiting for space to start.*needs at least 2 MiB of free space/);
  t.same(segments(), [false, false, false]);
  for (const disk of disks) disk.roomBytes = disk.usedBytes + 2_000_000;
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
});

t.test('old records are reclaimed up to the first entry, or an import', async (t) => {
  for (const kind of ['entry', 'import', 'none']) {
    let kept = Infinity;
    const site = await lastRelease(t, { size: 3 }, async (log) => {
      commands(log, 40);
      if (kind !== 'none') kept = log.end;
      if (kind === 'entry') log.entry('mine');
      if (kind === 'import') log.record('foreign', 'theirs');
      commands(log, 40);
      await log.snapshot('m');
    });
    site.start();
    await site.pass(20_000);
    const { firstOffset } = await site.cluster.node('n1').status();
    t.ok(firstOffset <= kept && firstOffset > Math.min(kept, site.old.end) - 65_536, kind);
    t.same(await site.run(site.entries(site.admin, { from: 0 })), site.old.entries);
    t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  }
});

t.test('keepHistory keeps the old records, and readers skip them', async (t) => {
  const site = await lastRelease(t, { node: { keepHistory: true } }, (log) => {
    commands(log, 40);
    log.entry('first');
    log.entry('second');
    commands(log, 2);
  });
  site.start();
  await site.pass(20_000);
  t.equal((await site.cluster.node('n1').status()).firstOffset, 0);
  t.same(await site.run(site.entries()), site.old.entries);
  t.same(await site.run(site.entries(site.admin, { last: 1 })), site.old.entries.slice(1));
  t.same(await site.run(site.entries(site.admin, { limit: 1 })), site.old.entries.slice(0, 1));
});

t.test('afterward, any bytes are an entry, and the default log takes no machine', async (t) => {
  const site = await lastRelease(t, {});
  const { admin } = site;
  site.start();
  const machine = await site.run(site.open('m'));
  await site.run(machine.submit('new'));
  const record = (await site.run(first(admin.log('_machines').read({ last: 1 })))).data;
  const { offset } = await site.run(admin.append(record));
  t.equal((await site.run(site.entries(admin, { from: offset }))).length, 1);
  t.equal(await site.run(machine.submit('next')), 42);
  const { service } = await site.cluster.leader();
  const saving = service.saveCursor({ name: 'machine/x', offset: 0 }, new AbortController().signal);
  await t.rejects(site.run(saving), { code: 'INVALID_ARGUMENT', message: /upgrade this program/ });
  await t.rejects(site.run(admin.log('_machines').append('x')), /takes no entries/);
});

t.test('a store is kept, also if it is the last copy of commands', async (t) => {
  const site = await lastRelease(t, {});
  site.start();
  const { lineage } = await site.run(site.admin.end());
  const { point } = site.old;
  const storeAt = async (applied: number) => {
    const store = await KeyValueStore.open(new MemoryStateDisk(site.cluster.clock));
    store.transact(() => store.state.set('lines', ['only in the store']));
    await store.advance(applied, { lineage, version: 1, point: { ...point, end: applied } });
    return store;
  };
  const open = (applied: number) =>
    site.run(site.open('m', site.admin, { store: () => storeAt(applied) }));
  t.same((await open(point.end)).store.get('lines'), ['only in the store']);
  await t.rejects(open(point.end + 100_000), { code: 'DATA_CORRUPT', message: /last copy/ });
});

t.test('the default log holds evicted packs until the new log has copied them', async (t) => {
  const site = await running(t, { node: { archive, retainBytes: 65_536 } });
  const { admin, cluster } = site;
  const pack = await site.run(admin.append('stands for a pack'));
  for (let i = 0; i < 20; i += 1) await site.run(admin.append(Buffer.alloc(20_000)));
  await site.pass(15_000);
  t.ok(((await cluster.node('n1').status()).archive?.localOffset ?? 0) > pack.end);
  await site.mix(directory, (log) => {
    log.cursor('archive/streams', 0);
    commands(log, 3);
  });
  const own = cluster.objectStore(`${archive}/logs/_machines`);
  own.faults = { outage: 1 };
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  await site.pass(30_000);
  const packs = async () =>
    (await site.run(site.entries(admin.log('_machines'), { from: pack.offset, limit: 1 })))[0];
  t.equal(await packs(), `${pack.offset} stands for a pack`);
  t.same(await site.run(site.cursorNames()), ['archive/streams', 'machine/m']);
  own.faults = {};
  await site.pass(30_000);
  t.same(await site.run(site.cursorNames()), []);
  cluster.objectStore(archive).faults = { outage: 1 };
  for (const node of cluster.founders) node.kill();
  site.start();
  t.equal(await packs(), `${pack.offset} stands for a pack`);
});

t.test('a machine whose cursor is in the archive keeps its commands', async (t) => {
  const site = await running(t, { node: { archive, retainBytes: 65_536 } });
  for (let i = 0; i < 20; i += 1) await site.run(site.admin.append(Buffer.alloc(20_000)));
  await site.pass(15_000);
  t.ok(((await site.cluster.node('n1').status()).archive?.localOffset ?? 0) > 0);
  await site.mix(directory, (log) => {
    commands(log, 3);
    // A client without the permission to append creates it there.
    log.cursor('machine/m', 0);
  });
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  await site.pass(30_000);
  t.same(await site.run(site.cursorNames()), []);
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
});

t.test('a built-in machine whose cursor was removed keeps its commands', async (t) => {
  const site = await lastRelease(t, {}, (log) => {
    log.entry('first');
    for (let i = 0; i < 40; i += 1) log.command(jobs, `command ${i}`, 5000);
    log.removeCursor(jobsCursor);
    commands(log, 3);
  });
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  // Reclaiming must not take the records before the machine is opened.
  await site.pass(30_000);
  const cursorNames = async () =>
    (await site.run(site.cursorNames(site.admin.log('_machines')))).toSorted();
  t.same(await cursorNames(), [placeholder, 'machine/m']);
  t.same(await site.run(site.linesOf(jobs)), site.old.lines.get(jobs));
  t.same(await cursorNames(), [jobsCursor, 'machine/m']);
});

/** Returns a running cluster whose default log no longer starts at offset 0. */
async function trimmed(t: Test) {
  const site = await running(t, {});
  for (let i = 0; i < 20; i += 1) await site.run(site.admin.append(Buffer.alloc(20_000)));
  await site.run(site.admin.trim((await site.run(site.admin.end())).end));
  await site.pass(3000);
  t.ok((await site.cluster.node('n1').status()).firstOffset > 0);
  return site;
}

t.test(
  'a built-in machine whose cursor was removed keeps its snapshot in a trimmed log',
  async (t) => {
    const site = await trimmed(t);
    await site.mix(directory, async (log) => {
      // Its first commands were trimmed, so only the snapshot has them.
      log.lines.set(jobs, ['trimmed command']);
      await log.snapshot(jobs);
      for (let i = 0; i < 40; i += 1) log.command(jobs, `command ${i}`, 5000);
      log.removeCursor(jobsCursor);
      commands(log, 3);
    });
    site.start();
    t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
    await site.pass(30_000);
    t.same(await site.run(site.linesOf(jobs)), site.old.lines.get(jobs));
  },
);

t.test('a built-in machine whose snapshot was trimmed is not rebuilt from the rest', async (t) => {
  const site = await trimmed(t);
  await site.mix(directory, (log) => {
    // A position that was saved by hand does not prove that a snapshot follows.
    log.cursor(jobsCursor, log.end);
    log.record(jobs, 'a command after the trimmed snapshot');
    log.removeCursor(jobsCursor);
    commands(log, 3);
  });
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  await t.rejects(site.run(site.linesOf(jobs)), { code: 'OFFSET_TRIMMED', message: /was removed/ });
});

t.test(
  'a built-in machine whose cursor was removed keeps the evicted part of the log',
  async (t) => {
    const site = await running(t, { node: { archive, retainBytes: 65_536 } });
    for (let i = 0; i < 20; i += 1) await site.run(site.admin.append(Buffer.alloc(20_000)));
    await site.pass(15_000);
    t.ok(((await site.cluster.node('n1').status()).archive?.localOffset ?? 0) > 0);
    await site.mix(directory, (log) => {
      for (let i = 0; i < 40; i += 1) log.command(jobs, `command ${i}`, 5000);
      log.removeCursor(jobsCursor);
      commands(log, 3);
    });
    site.start();
    t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
    await site.pass(30_000);
    t.equal(await site.run(site.admin.cursor(placeholder).position()), 0);
    t.same(await site.run(site.linesOf(jobs)), site.old.lines.get(jobs));
  },
);

t.test('the last store of a built-in machine without a cursor can catch up', async (t) => {
  const site = await trimmed(t);
  let point = { end: 0, chain: '' };
  await site.mix(directory, (log) => {
    log.lines.set(jobs, ['only in the store']);
    log.cursor(jobsCursor, 0);
    point = log.point;
    for (let i = 0; i < 40; i += 1) log.command(jobs, `command ${i}`, 5000);
    log.removeCursor(jobsCursor);
    commands(log, 3);
  });
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  await site.pass(30_000);
  const { lineage } = await site.run(site.admin.end());
  const openStore = async () => {
    const store = await KeyValueStore.open(new MemoryStateDisk(site.cluster.clock));
    store.transact(() => store.state.set('lines', ['only in the store']));
    await store.advance(point.end, { lineage, version: 1, point });
    return store;
  };
  const machine = await site.run(site.open(jobs, site.admin, { store: openStore }));
  t.same(machine.store.get('lines'), site.old.lines.get(jobs));
});

t.test('the machine log of a named log can be opened before the catalogue lists it', async (t) => {
  for (const size of [1, 3])
    for (const isMixed of [true, false]) {
      const site = await running(t, { size, diskDelayMs: () => 20 });
      const { key } = await site.run(site.admin.logs.create('orders'));
      await site.mix(`${directory}/logs/${key}`, isMixed ? usual : (log) => commands(log, 30));
      site.start();
      const lines = () => site.run(site.linesOf('m', site.admin.log('orders._machines')));
      if (!isMixed) {
        await t.rejects(lines(), { code: 'UNKNOWN_LOG' }, 'its machines stay where they are');
        continue;
      }
      t.same(await lines(), site.old.lines.get('m'));
      await site.pass(10_000);
      await site.run(site.admin.logs.delete('orders._machines'));
      await t.rejects(lines(), { code: 'UNKNOWN_LOG' }, 'a deleted one is not awaited');
    }
});

t.test('a named log keeps its machines, unless it has entries too', async (t) => {
  for (const name of ['pure', 'orders', 'o'.repeat(63)]) {
    const site = await running(t, {});
    const { admin } = site;
    const { key } = await site.run(admin.logs.create(name));
    await site.mix(`${directory}/logs/${key}`, (log) => {
      commands(log, 30);
      if (name !== 'pure') log.entry('mine');
    });
    site.start();
    const log = admin.log(name);
    let home = name;
    if (name === 'pure')
      await t.rejects(
        site.run(site.linesOf('m', log).then(() => log.append('x'))),
        /takes no entries/,
      );
    else {
      const { message } = await site.run(
        site.open('m', log).then(
          () => new Error(),
          (error: Error) => error,
        ),
      );
      home = /moved, with their state, to client.log\('(.*)'\)/.exec(message)?.[1] ?? '';
      await site.pass(10_000);
      t.same(await site.run(site.entries(log)), site.old.entries);
      t.same(await site.run(site.cursorNames(log)), []);
    }
    t.same(await site.run(site.linesOf('m', admin.log(home))), site.old.lines.get('m'));
    t.equal(
      await site.run(admin[internal].positions()).then(({ length }) => length),
      0,
      'no reserved log',
    );
  }
});

t.test('old records fail no condition, but old entries do', async (t) => {
  for (const hasEntries of [true, false]) {
    const ends = [0];
    const site = await lastRelease(t, {}, (log) => {
      for (const text of hasEntries ? ['first', 'last'] : []) {
        commands(log, 20);
        log.entry(text);
        ends.push(log.end);
      }
      commands(log, 40);
    });
    site.start();
    await site.pass(20_000);
    const append = (expect = 0) => site.run(site.admin.append('next', { expect }));
    const last = ends.pop();
    for (const end of ends) await t.rejects(append(end), { code: 'CONDITION_FAILED', end: last });
    await t.resolves(append(last));
    await t.rejects(append(last), { code: 'CONDITION_FAILED' });
  }
});
