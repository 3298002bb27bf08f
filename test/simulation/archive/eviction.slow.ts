/** Eviction, reads from the archive, and trimming it. */
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import type { Page } from '../../../proto/service.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import {
  ArchivedCluster,
  archiving,
  deleteDelayMs,
  evicting,
  retainBytes,
} from '../../server/archive/archived-cluster.js';

function readAt({ service }: SimulatedNode, offset: number, limit = 0): Promise<Page> {
  return service.read({ offset, limit, waitMs: 0 }, new AbortController().signal);
}

t.test(
  'a new node copies only the local part, and never reports the rest as trimmed',
  async (t) => {
    const site = await ArchivedCluster.start({}, { size: 3 });
    const { cluster } = site;
    // The base of the new node will predate the archive batch.
    await site.append(40);
    await site.run(site.client.changeMembers({ type: 'finalize' }));
    await site.restart(evicting);
    const [replaced] = cluster.others(await cluster.leader());
    replaced.crash();
    replaced.disk.wipe();
    replaced.diskDelayMs = () => 10;
    await site.run(replaced.start());
    const firstOffsets = new Set<number>();
    await cluster.until('the admission', async () => {
      const { firstOffset, admitted, archive } = await replaced.status();
      firstOffsets.add(firstOffset);
      return admitted && archive !== undefined;
    });
    t.strictSame([...firstOffsets], [0]);
    t.strictSame(await site.read(replaced.id), site.offsets);
    for (const { disk } of cluster.nodes) t.ok(disk.usedBytes < 3 * retainBytes);
  },
);

t.test('a look-up downloads one range, and a scan reads ahead', async (t) => {
  const site = await ArchivedCluster.start({ ...evicting, segmentBytesMax: 2 ** 22 });
  await site.append(50, 250_000);
  const node = site.cluster.node('n1');
  const { calls } = site.store;
  // The eviction has read the segments back.
  calls.get = 0;
  for (const offset of site.offsets.slice(0, 8)) await site.run(readAt(node, offset, 1));
  await site.pass(15_000);
  t.equal(calls.get, 1 + 8);
  for (const offset of site.offsets) await site.run(readAt(node, offset, 2 ** 18));
  t.ok(calls.get < 9 + 12, `${calls.get} requests`);
  await site.pass(15_000);
  const pages = await site.run(
    Promise.all(site.offsets.toReversed().map((offset) => readAt(node, offset, 2 ** 22))),
  );
  t.strictSame(
    pages.reverse().map(({ batches }) => batches[1000]),
    [...site.offsets.keys()],
    'concurrent reads that exceed the memory limit',
  );
});

t.test('a finished scan does not keep the next one from reading ahead', async (t) => {
  const site = await ArchivedCluster.start({ ...evicting, segmentBytesMax: 2 ** 22 });
  await site.append(60, 1_000_000);
  const scan = async (from: number, to: number): Promise<void> => {
    for (const offset of site.offsets.slice(from, to)) {
      await site.run(readAt(site.cluster.node('n1'), offset, 2 ** 20));
    }
    await site.pass(1000);
  };
  await scan(20, 38);
  await scan(0, 8);
  site.store.faults = { outage: 1 };
  await t.resolves(scan(8, 10), 'the next pages were downloaded in advance');
});

t.test('failures of the archive are errors, not gaps', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  await site.append(20);
  const node = site.cluster.node('n1');
  const { objects } = site.store;
  site.store.faults = { outage: 1 };
  await t.rejects(site.run(readAt(node, 0)), { code: 'UNAVAILABLE', message: /HTTP 503/ });
  site.store.faults = {};
  const [, name = ''] = site.names('.segment');
  const intact = objects.get(name) ?? Buffer.alloc(0);
  objects.set(name, Buffer.from(intact).fill(0xff, 9000, 9001));
  await t.rejects(site.read(), { code: 'DATA_CORRUPT', message: name });
  objects.delete(name);
  await t.rejects(site.read(), { code: 'DATA_CORRUPT', message: /is missing/ });
  objects.set(name, intact);
  for (const index of site.names('.index')) objects.delete(index);
  t.strictSame(await site.read(), site.offsets, 'indexes are rebuilt');
  t.equal(node.failure, null);
});

t.test(
  'a segment that has vanished from the archive is uploaded again before its eviction',
  async (t) => {
    const site = await ArchivedCluster.start(evicting);
    await site.append(5);
    site.store.objects.clear();
    await site.append(15, 20_000, 15_000);
    t.not((await site.status()).localOffset, 0);
    t.strictSame(await site.read(), site.offsets);
  },
);

t.test('a node warns once per outage that its readers wait for the archive', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  await site.append(15);
  let warnings = 0;
  const warn = (_: object, message: string) => {
    if (message.startsWith('cannot read the archive')) warnings += 1;
  };
  await site.restart({ ...evicting, logger: { ...quiet, warn } });
  const node = await site.cluster.leader();
  for (const [offset, seconds, expected] of [
    [site.offsets[0] ?? 0, 15, 0],
    [site.offsets[3] ?? 0, 60, 1],
    [site.offsets[6] ?? 0, 60, 2],
  ] as const) {
    site.store.faults = { outage: 1 };
    for (let second = 0; second < seconds; second += 5) {
      await t.rejects(site.run(readAt(node, offset)), { code: 'UNAVAILABLE' });
      await site.pass(5000);
    }
    site.store.faults = {};
    await site.run(readAt(node, offset));
    t.equal(warnings, expected);
  }
});

t.test('a lost evicted segment suspends eviction until it is trimmed', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  await site.append(15);
  const { localOffset = 0 } = await site.status();
  site.store.objects.clear();
  await site.restart(evicting);
  await site.append(15);
  t.match(await site.status(), { localOffset, problem: `'loglog trim ${localOffset}'` });
  await site.run(site.client.trim(localOffset));
  await site.pass();
  t.not((await site.status()).localOffset, localOffset);
  t.strictSame(await site.read(), site.offsetsFrom(localOffset));
});

for (const hasLinks of [true, false]) {
  t.test(`the remedy for one lost segment keeps the later ones, links: ${hasLinks}`, async (t) => {
    const site = await ArchivedCluster.start(evicting);
    for (const count of [12, 6]) await site.append(count);
    const { localOffset = 0 } = await site.status();
    const [lost = ''] = site.names('.segment');
    const [, firstEviction = ''] = site.names('/base-');
    for (const name of [lost, ...(hasLinks ? [] : site.names('/link/'))])
      site.store.objects.delete(name);
    await site.restart(evicting);
    const { problem = '' } = await site.status();
    const remedy = Number(/'loglog trim (\d+)'/.exec(problem)?.[1]);
    t.equal(remedy, Number(firstEviction.slice(-16)));
    t.ok(remedy < localOffset);
    await site.run(site.client.trim(remedy));
    await site.append(6);
    t.equal((await site.status()).problem, undefined);
    t.not((await site.status()).localOffset, localOffset);
    t.strictSame(await site.read(), site.offsetsFrom(remedy));
  });
}

t.test('trimmed objects are deleted some time after the trim is archived', async (t) => {
  const site = await ArchivedCluster.start(archiving);
  await site.append(30);
  // One eviction of several segments leaves no base between them.
  await site.restart({ ...evicting, archiveIntervalMs: 3_600_000 });
  const segments = site.names('.segment');
  const { firstOffset } = await site.run(site.client.trim(site.offsets[7] ?? 0));
  t.strictSame(await site.read(), site.offsets.slice(6));
  await t.rejects(readAt(site.cluster.node('n1'), 0), { code: 'OFFSET_TRIMMED', firstOffset });
  await site.pass(3 * deleteDelayMs);
  t.strictSame(site.names('.segment'), segments, 'the trim batch is not archived');
  await site.restart(evicting);
  await site.pass(0.9 * deleteDelayMs);
  t.strictSame(site.names('.segment'), segments, 'the delay has not passed');
  await site.pass(0.1 * deleteDelayMs);
  await site.restart(evicting);
  t.strictSame(site.names('.segment'), segments.slice(2), 'a restart does not reset the delay');
  t.strictSame(site.names('trim/'), []);
  t.match(site.names('base-')[0], new RegExp(`-0+${firstOffset}$`));
});

for (const [name, isEvicted, isTrimmedLater] of [
  ['billing', true, true],
  ['archive/streams', true, false],
  ['machine/orders', false, false],
] as const) {
  t.test(`retention with the cursor ${name}`, async (t) => {
    const site = await ArchivedCluster.start({ ...evicting, archiveRetainAgeMs: 20_000 });
    if (name !== 'billing') await site.useMachineLog();
    const cursor = site.client.cursor(name);
    await site.run(cursor.save(0));
    await site.append(12, 20_000, 15_000);
    await site.append(12, 20_000, 8000);
    const { firstOffset, localOffset, expiredOffset } = await site.status();
    t.equal(firstOffset, 0);
    t.equal(localOffset !== 0, isEvicted);
    t.strictSame(site.offsetsFrom(expiredOffset), site.offsets.slice(12));
    await site.pass(20_000);
    t.match(await site.status(), { firstOffset: isTrimmedLater ? expiredOffset : 0 });
    await site.run(cursor.remove());
    await site.pass();
    const isHeld = (await site.status()).firstOffset === 0;
    t.equal(isHeld, !isTrimmedLater, 'the restore points before the removal need the entries');
    await site.pass(20_000);
    t.strictSame(await site.read(), []);
  });
}

t.test(
  'the first position of a new machine is kept for the age, also by a new leader',
  async (t) => {
    const options = { ...evicting, archiveRetainAgeMs: 60_000 };
    const site = await ArchivedCluster.start(options);
    await site.useMachineLog();
    await site.append(24, 20_000, 30_000);
    const cursor = site.client.cursor('machine/late');
    await site.run(cursor.save(0));
    await site.run(cursor.save((await site.status()).commitOffset));
    await site.append(24);
    await site.restart(options);
    await site.pass(40_000);
    t.match(await site.status(), { firstOffset: 0 });
    t.ok(((await site.status()).expiredOffset ?? 0) > 0, 'although entries have expired');
    await site.pass(15_000);
    t.ok((await site.status()).firstOffset > 0);
  },
);

t.test('referenced entries cannot be trimmed, with or without an archive', async (t) => {
  for (const options of [evicting, { retainBytes }]) {
    const site = await ArchivedCluster.start(options);
    await site.useMachineLog();
    await site.run(site.client.cursor('archive/streams').save(0));
    await site.append(20);
    await t.rejects(site.run(site.client.trim(100_000)), {
      code: 'CONDITION_FAILED',
      message: /cursor "archive\/streams"/,
    });
    t.strictSame(await site.read(), site.offsets);
  }
});
