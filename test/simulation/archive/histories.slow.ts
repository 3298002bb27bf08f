/** Archives that hold another history of the same lineage, or damaged objects. */
import t from 'tap';
import { restoreArchive } from '../../support/one-log.js';
import { startAlone } from '../../../testing/disaster-recovery.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { collect } from '../../client/helpers.js';
import {
  ArchivedCluster,
  archiving,
  evicting,
  url,
} from '../../server/archive/archived-cluster.js';

const moved = { ...evicting, archive: 's3://other' };

/** Entries of one size, so that both histories have the same object names and sizes. */
async function write(site: ArchivedCluster, letter: string, count: number) {
  const client = site.cluster.client('writer');
  for (let i = 0; i < count; i += 1) await site.run(client.append(Buffer.alloc(20_000, letter)));
  await site.run(client.close());
  await site.pass();
}

async function letters(site: ArchivedCluster, node = 'n1') {
  const client = site.cluster.client('reader');
  try {
    const entries = await site.run(collect(client.read({ node })));
    return entries.map(({ data }) => data.toString('latin1', 0, 1)).join('');
  } finally {
    await site.run(client.close());
  }
}

/** Appends `abandoned` entries "b" after 12 entries "a", and reverts every node to before them. */
async function reverted(abandoned: number, size = 3, options = evicting) {
  const site = await ArchivedCluster.start(evicting, { size });
  await write(site, 'a', 12);
  await site.cluster.close();
  const copies = site.cluster.nodes.map(({ disk }) => disk.snapshot());
  await site.restart(options);
  await write(site, 'b', abandoned);
  await site.cluster.close();
  copies.forEach((copy, i) => site.cluster.nodes[i]?.disk.restore(copy));
  return site;
}

async function restored(site: ArchivedCluster, from: string) {
  const { cluster } = site;
  const { clock, random } = cluster;
  const node = cluster.node('n1');
  await cluster.close();
  node.disk.wipe();
  const environment = { disk: node.disk, clock, random };
  const target = { id: 'n1', clusterName };
  await site.run(restoreArchive(environment, cluster.objectStore(from), directory, target));
  await startAlone(cluster, node);
  return letters(site);
}

t.test('a read waits until a restored node has committed where its archive is', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  const { cluster } = site;
  const { clock, random } = cluster;
  const node = cluster.node('n1');
  await write(site, 'a', 30);
  await cluster.close();
  node.disk.wipe();
  const copy = cluster.objectStore(moved.archive);
  for (const [name, bytes] of site.store.objects) copy.objects.set(name, bytes);
  site.store.objects.clear();
  const target = { id: 'n1', clusterName };
  await site.run(restoreArchive({ disk: node.disk, clock, random }, copy, directory, target));
  node.diskDelayMs = () => 200;
  await site.run(node.start({ peers: { n1: node.peerAddress } }));
  t.equal(await letters(site), 'a'.repeat(30));
});

function dropLinks(site: ArchivedCluster) {
  for (const name of site.names('/link/')) site.store.objects.delete(name);
}

for (const [abandoned, isDown] of [
  [24, false],
  [24, true],
  [0, true],
] as const) {
  const when = isDown ? 'once the store is back' : 'at once';
  t.test(`${abandoned} abandoned entries in the archive are detected ${when}`, async (t) => {
    const site = await reverted(abandoned);
    const before = new Map(site.store.objects);
    // During an outage the log overtakes the archive, so that only the hash chain tells them apart.
    site.store.faults = { outage: Number(isDown) };
    await site.restart(evicting);
    const { localOffset } = await site.status();
    await write(site, 'c', 30);
    site.store.faults = {};
    await site.pass(70_000);
    const status = await site.status();
    t.match(status, { localOffset, problem: /another history .* new, empty location/ });
    t.ok((status.lagBytes ?? 0) > 30 * 20_000);
    t.strictSame(site.store.objects, before, 'the other history is untouched');
    const expected = 'a'.repeat(12) + 'c'.repeat(30);
    t.equal(await letters(site), expected);

    await site.restart(moved);
    await site.pass();
    const { problem, lagBytes, localOffset: evicted } = await site.status();
    t.strictSame([problem, lagBytes], [undefined, 0]);
    t.not(evicted, localOffset);
    t.equal(await letters(site, 'n2'), expected);

    await site.restart(evicting);
    t.match(await site.status(), { url: moved.archive, problem: /another history/ });
    t.strictSame(site.store.objects, before, 'a move back does not overwrite it');
    t.equal(await restored(site, moved.archive), expected);
    t.equal(await restored(site, url), 'a'.repeat(12) + 'b'.repeat(abandoned));
  });
}

for (const hasLinks of [true, false]) {
  t.test(`a cold read rejects a segment of another history, links: ${hasLinks}`, async (t) => {
    // Both histories begin with a move, so their segments have the same offsets.
    const site = await reverted(24, 1, { ...evicting, archive: 's3://first' });
    const other = site.cluster.objectStore('s3://first').objects;
    await site.restart(moved);
    await write(site, 'c', 30);
    const { objects } = site.cluster.objectStore(moved.archive);
    const expected = await letters(site);
    const own = new Map(objects);
    const foreign = [...other.keys()].filter((name) => name.endsWith('.segment')).slice(5, 7);
    for (const name of foreign) objects.set(name, other.get(name) ?? Buffer.alloc(0));
    t.same(
      foreign.map((name) => objects.get(name)?.length),
      foreign.map((name) => own.get(name)?.length),
    );
    const mismatch = { code: 'DATA_CORRUPT', message: /does not match the hash chain/ };
    await site.pass(15_000);
    await t.rejects(letters(site), mismatch, 'after it was read before');
    if (!hasLinks) for (const name of own.keys()) if (name.includes('/link/')) objects.delete(name);
    await site.restart(moved);
    await t.rejects(letters(site), mismatch);
    if (!hasLinks) t.match(await site.status(), { problem: /suspended: .* hash chain/ });
    for (const name of foreign) objects.set(name, own.get(name) ?? Buffer.alloc(0));
    t.equal(await letters(site), expected);
  });
}

t.test('an archive without links is readable, and gains them without a rewrite', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  await site.append(120);
  const complete = new Map(site.store.objects);
  dropLinks(site);
  t.strictSame(await site.read(), site.offsets);
  const written: string[] = [];
  site.store.onRequest = (operation, name) => operation === 'put' && written.push(name);
  await site.restart(evicting);
  t.strictSame(
    written.filter((name) => !name.includes('/tail/')).toSorted(),
    [...complete.keys()].filter((name) => name.includes('/link/')).toSorted(),
  );
  t.equal((await site.status()).lagBytes, 0);
});

t.test('a range inside a segment of another history is rejected', async (t) => {
  const options = { ...evicting, segmentBytesMax: 2 ** 18 };
  for (const hasLinks of [true, false]) {
    const site = await ArchivedCluster.start({ ...options, retainBytes: 2 ** 30 });
    await site.cluster.close();
    const { disk } = site.cluster.node('n1');
    const copy = disk.snapshot();
    const segments: Buffer[] = [];
    for (const letter of 'ab') {
      await site.cluster.close();
      site.cluster.node('n1').disk.restore(copy);
      site.store.objects.clear();
      await site.restart(options);
      await write(site, letter, 30);
      segments.push(site.store.objects.get(site.names('.segment')[0] ?? '') ?? Buffer.alloc(0));
    }
    if (!hasLinks) dropLinks(site);
    const read = (offset: number) => site.run(site.client.readPage({ offset, limit: 1 }));
    await read(0);
    await site.pass(15_000);
    site.store.objects.set(site.names('.segment')[0] ?? '', segments[0] ?? Buffer.alloc(0));
    await t.rejects(read(0), { code: 'DATA_CORRUPT', message: /hash chain/ });
  }
});

t.test('a damaged segment is replaced before its eviction', async (t) => {
  const damages = [
    (bytes: Buffer) => Buffer.from(bytes).fill(0xff, 9000, 9001),
    (bytes: Buffer) => Buffer.from(bytes).fill(0xff, 100, 101),
    (bytes: Buffer) => bytes.subarray(0, -1),
    () => Buffer.alloc(0),
  ];
  for (const damage of damages) {
    const site = await ArchivedCluster.start(evicting);
    await site.append(5);
    const [name = ''] = site.names('.segment');
    const intact = site.store.objects.get(name) ?? Buffer.alloc(0);
    site.store.objects.set(name, damage(intact));
    await site.append(15, 20_000, 25_000);
    t.not((await site.status()).localOffset, 0);
    t.ok(site.store.objects.get(name)?.equals(intact));
  }
});

t.test('tails that disappear are uploaded again with the next one', async (t) => {
  const site = await ArchivedCluster.start(archiving);
  await write(site, 'a', 1);
  site.store.objects.clear();
  await write(site, 'b', 1);
  t.equal((await site.status()).lagBytes, 0);
  t.equal(await restored(site, url), 'ab');
});

t.test('the lag is not zero while an evicted segment is missing', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  await site.append(15);
  site.store.objects.delete(site.names('.segment')[1] ?? '');
  await site.restart(evicting);
  const { lagBytes, problem } = await site.status();
  t.ok(lagBytes);
  t.match(problem, /segment is missing/);
});
