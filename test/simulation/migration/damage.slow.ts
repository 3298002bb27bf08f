/** A migration needs no segment before the cursors of the machines, and verifies the others before it raises the version. */
import assert from 'node:assert/strict';
import t from 'tap';
import type { Test } from 'tap';
import { loadIdentity, saveIdentity } from '../../../server/identity/identity.js';
import { needsUpgrade } from '../../../server/offline/stored-version.js';
import { verifyWholeDirectory } from '../../../server/offline/verify-logs.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { MigrationSite } from './migration-site.js';
import type { MixedLog } from './mixed-log.js';

const inHeader = 20;
const inBatch = 20_000;

function commands(log: MixedLog): void {
  log.isCheckpointed = true;
  for (let i = 0; i < 40; i += 1) log.command('m', `command ${i}`, 5000);
}

/** The machine needs every segment. */
function withoutSnapshot(log: MixedLog): void {
  log.entry('first');
  commands(log);
}

async function withSnapshot(log: MixedLog): Promise<void> {
  commands(log);
  log.entry('mine');
  commands(log);
  await log.snapshot('m');
  log.command('m', 'last');
}

async function lastRelease(t: Test, size: number, fill: (log: MixedLog) => Promise<void> | void) {
  const site = await MigrationSite.ofLastRelease({ size }, fill);
  t.teardown(() => site.cluster.close());
  return site;
}

function segmentOf({ disk }: SimulatedNode, index: number, log = directory): string {
  const paths = disk.files().map(({ path }) => path);
  const segments = paths.filter(
    (path) => path.startsWith(`${log}/log/`) && path.endsWith('.segment'),
  );
  return segments.toSorted().at(index) ?? assert.fail();
}

/** A second call restores the byte. */
async function flip(
  site: MigrationSite,
  { disk }: SimulatedNode,
  path: string,
  position = inBatch,
) {
  const file = await site.run(disk.open(path, 'write'));
  const byte = Buffer.of(disk.contentOf(path).readUInt8(position) ^ 1);
  await site.run(file.write([byte], position).then(() => file.close()));
}

const isOld = (site: MigrationSite, { disk }: SimulatedNode) =>
  site.run(needsUpgrade(disk, directory));

for (const size of [1, 3])
  t.test(`${size} nodes do not need the segments before a snapshot`, async (t) => {
    for (const index of [1, -3]) {
      const site = await lastRelease(t, size, withSnapshot);
      const nodes = site.cluster.founders;
      for (const node of nodes) await flip(site, node, segmentOf(node, index));
      site.start();
      t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
      await site.pass(10_000);
      t.same(await site.run(site.cursorNames()), [], 'the migration is complete');
      const from = Number.parseInt(site.old.entries[0] ?? '', 10);
      t.same(await site.run(site.entries(site.admin, { from, to: from + 8 })), site.old.entries);
    }
  });

t.test('the copy continues a producer that began before it, and verifies', async (t) => {
  const site = await lastRelease(t, 1, async (log) => {
    log.openProducer();
    await withSnapshot(log);
  });
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  const node = site.cluster.node('n1');
  await site.pass(5000);
  node.kill();
  const environment = {
    disk: node.disk,
    clock: site.cluster.clock,
    openStore: () => assert.fail(),
  };
  t.same((await site.run(verifyWholeDirectory(environment, directory))).problems, []);
});

t.test('a single node refuses to upgrade until the segment is put back', async (t) => {
  for (const [index, position] of [
    [0, inHeader],
    [1, inBatch],
  ] as const) {
    const site = await lastRelease(t, 1, withoutSnapshot);
    const node = site.cluster.node('n1');
    const path = segmentOf(node, index);
    await flip(site, node, path, position);
    const message = new RegExp(`^cannot upgrade: .* copy ${path.split('/').at(-1)}`);
    await t.rejects(site.run(node.start()), { code: 'DATA_CORRUPT', message });
    t.ok(await isOld(site, node));
    await flip(site, node, path, position);
    site.start();
    t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  }
});

t.test('nodes repair each other before they upgrade', async (t) => {
  const site = await lastRelease(t, 3, withoutSnapshot);
  const nodes = site.cluster.founders;
  for (const [index, node] of nodes.entries()) await flip(site, node, segmentOf(node, index));
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  await site.pass(3000);
  t.equal(site.warnings.filter((text) => text.startsWith('repaired the log')).length, 3);
});

t.test('a cluster without an intact copy waits for one, and raises no version', async (t) => {
  const site = await lastRelease(t, 3, withoutSnapshot);
  const nodes = site.cluster.founders;
  for (const node of nodes) await flip(site, node, segmentOf(node, 1));
  site.start();
  await site.pass(20_000);
  t.match(site.warnings[0], /not joining the cluster until it is repaired.*\.segment/);
  for (const node of nodes) t.ok(await isOld(site, node));
  const n1 = site.cluster.node('n1');
  n1.kill();
  await flip(site, n1, segmentOf(n1, 1));
  site.start([n1]);
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
});

t.test('a single node verifies its named logs too, but only before the upgrade', async (t) => {
  const site = new MigrationSite({ size: 1 });
  const { cluster, admin } = site;
  await cluster.begin();
  t.teardown(() => cluster.close());
  const node = cluster.node('n1');
  const log = `${directory}/logs/${(await site.run(admin.logs.create('orders'))).key}`;
  await site.mix(log, withoutSnapshot);
  const path = segmentOf(node, 1, log);
  await flip(site, node, path);
  const identity = (await site.run(loadIdentity(node.disk, directory))) ?? assert.fail();
  await site.run(saveIdentity(node.disk, directory, { ...identity, bootstrapVersion: 13 }));
  await t.rejects(site.run(node.start()), {
    code: 'DATA_CORRUPT',
    message: /cursors --log orders/,
  });
  t.ok(await isOld(site, node));

  // Release 0.13.0 has upgraded such data without a check.
  await site.run(saveIdentity(node.disk, directory, identity));
  await site.run(node.start());
  await site.pass(5000);
  t.match(site.warnings.join('\n'), /cannot copy .*\.segment.* replace that segment/);
  node.kill();
  await flip(site, node, path);
  site.start();
  t.same(await site.run(site.linesOf('m', admin.log('orders._machines'))), site.old.lines.get('m'));
});

t.test('the machines open while the archive is unreachable', async (t) => {
  const archive = 's3://bucket/old';
  const site = new MigrationSite({ size: 1, node: { archive, retainBytes: 65_536 } });
  await site.cluster.begin();
  t.teardown(() => site.cluster.close());
  for (let i = 0; i < 20; i += 1) await site.run(site.admin.append(Buffer.alloc(20_000)));
  await site.pass(15_000);
  await site.mix(directory, (log) => {
    log.cursor('archive/streams', 0);
    commands(log);
  });
  site.cluster.objectStore(archive).faults = { outage: 1 };
  site.start();
  t.same(await site.run(site.linesOf('m')), site.old.lines.get('m'));
  site.cluster.objectStore(archive).faults = {};
  await site.pass(60_000);
  t.same(await site.run(site.cursorNames()), []);
});
