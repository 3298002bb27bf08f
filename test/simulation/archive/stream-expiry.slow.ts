/** What `archiveRetainAgeMs` removes from the archive of streams, and what that costs. */
import t from 'tap';
import { livePacks } from '../../../streams/state/extents.js';
import { enableTiering } from '../../../streams/tiering/enable.js';
import { sized } from '../../support/sizes.js';
import { Site } from '../../server/archive/reclaiming-site.js';

const archive = 's3://bucket/streams';
const machinesArchive = `${archive}/logs/_machines`;
const ageMs = 20_000;

/** The delay of deletions, the intervals of uploads and cleanups, and the rounds of tiering. */
const slackMs = 90_000;

async function start(isTiered: boolean, segmentBytesMax = 2 ** 16, hotBytes = 1) {
  const node = { archive, archiveIntervalMs: 1000, archiveRetainAgeMs: ageMs, segmentBytesMax };
  const site = await Site.start({ node, archiveDeleteDelayMs: 1000 }, hotBytes);
  if (isTiered) await site.run(enableTiering(site.admin));
  const bucket = site.cluster.objectStore(machinesArchive);
  const objects = (): Buffer[] => [...bucket.objects.values()];
  return {
    site,
    has: (text: string) => objects().some((bytes) => bytes.includes(text)),
    bytes: () => objects().reduce((sum, { length }) => sum + length, 0),
    written: async () => [await site.end(), bucket.calls.put],
  };
}

for (const segmentBytes of sized([2 ** 26], [2 ** 16, 2 ** 26])) {
  for (const kind of ['untiered', 'tiered', 'tiered without live packs']) {
    t.test(
      `deleted data leaves a quiet archive: ${kind}, segments of ${segmentBytes}`,
      async (t) => {
        const { site, has, written } = await start(kind !== 'untiered', segmentBytes);
        const live = kind === 'tiered without live packs' ? {} : { live: 'kept '.repeat(20_000) };
        for (const [path, text] of Object.entries(live)) await site.run(site.create(path, text));
        await site.run(site.create('gone', 'secret'));
        await site.pass(2 * ageMs + slackMs);
        t.ok(has('secret'));
        await site.run(site.delete('gone'));
        await site.pass(2 * ageMs + slackMs);
        t.notOk(has('secret'));
        const before = await written();
        await site.pass(4 * ageMs);
        t.same(await written(), before, 'an idle cluster writes nothing');
        t.same(await site.contents(), live);
      },
    );
  }
}

t.test('the archive tends to one copy of tiered data, which is then left alone', async (t) => {
  const { site, bytes, written } = await start(true, 2 ** 16, 100_000);
  const [count, text] = [20, 'x'.repeat(100_000)];
  for (let i = 0; i < count; i += 1) {
    await site.run(site.create(`s${i}`, text));
    await site.pass(300);
  }
  const copies = (): number => bytes() / (count * text.length);
  await site.pass(2000);
  t.ok(copies() > 1.9, `${copies()} copies at first`);
  await site.pass(300_000);
  t.ok(copies() < 1.25, `${copies()} copies later`);
  const before = await written();
  await site.pass(200_000);
  t.same(await written(), before);

  const packs = [...livePacks(site.gateway.store)];
  await site.run(site.create('more', 'a little'));
  await site.pass(3 * ageMs);
  t.same([...livePacks(site.gateway.store)], packs, 'an append moves no pack');
});

t.test('continual deletions copy the packs at a bounded rate', async (t) => {
  const { site } = await start(true);
  const liveBytes = 2 * 2 ** 20;
  for (let i = 0; i < 16; i += 1) await site.run(site.create(`s${i}`, 'x'.repeat(liveBytes / 16)));
  await site.pass(5000);
  const initial = await site.end();
  for (let elapsedMs = 0; elapsedMs < 200_000; elapsedMs += 5000) {
    await site.run(site.create('gone', 'secret'));
    await site.run(site.delete('gone'));
    await site.pass(5000);
  }
  const copies = ((await site.end()) - initial) / liveBytes;
  t.ok(copies > 0.9 && copies < 2.5, `${copies} copies in ten periods`);
});

t.test('one deletion copies the live packs at most twice, and an outage not at all', async (t) => {
  const { site, has } = await start(true);
  const liveBytes = 2 ** 18;
  await site.run(site.create('gone', 'secret'));
  for (let i = 0; i < 8; i += 1) await site.run(site.create(`s${i}`, 'x'.repeat(liveBytes / 8)));
  await site.pass(200_000);
  const initial = await site.end();
  await site.run(site.delete('gone'));
  await site.pass(200_000);
  t.notOk(has('secret'));
  const copies = ((await site.end()) - initial) / liveBytes;
  t.ok(copies > 0.9 && copies < 2.5, `${copies} copies`);

  // A new leader knows of no expired segment until it has listed the archive.
  const packs = [...livePacks(site.gateway.store)];
  const [node, bucket] = [site.cluster.node('n1'), site.cluster.objectStore(machinesArchive)];
  bucket.faults = { outage: 1 };
  node.kill();
  await site.run(node.start());
  await site.pass(ageMs);
  bucket.faults = {};
  await site.pass(3 * ageMs);
  t.same([...livePacks(site.gateway.store)], packs);
});
