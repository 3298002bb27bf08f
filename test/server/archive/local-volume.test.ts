/** One host of three has another archive than the others. */
import t from 'tap';
import { ArchivedCluster, evicting } from './archived-cluster.js';

const archive = 'file:///mnt/archive';
const options = { ...evicting, archive };

/** The archive of the leader is replaced before any node has begun one. */
async function withWrongLeader(wrongOption?: string) {
  const site = await ArchivedCluster.start({}, { size: 3 });
  const { cluster } = site;
  const wrong = await cluster.leader();
  if (wrongOption === undefined) wrong.mounts.set(archive, 'file:///local');
  await site.run(wrong.stop());
  await site.run(wrong.start({ ...options, archive: wrongOption ?? archive }));
  await site.pass();
  await site.run(site.client.transfer(wrong.id));
  for (const node of cluster.others(wrong)) {
    await site.run(node.stop());
    await site.run(node.start(options));
    await site.pass();
  }
  return { site, cluster, wrong };
}

for (const [name, option, problem] of [
  ['a local volume at the same path', undefined, /cannot find the objects that n\d has uploaded/],
  ['another URL', 'file:///other', /retention is suspended/],
] as const) {
  t.test(`${name} never gets the only copy of an entry`, async (t) => {
    const { site, cluster, wrong } = await withWrongLeader(option);
    await site.append(40, 20_000, 90_000);
    t.equal(await cluster.leader(), wrong);
    t.ok(cluster.objectStore(option ?? 'file:///local').objects.size > 10, 'it has uploaded');
    t.match(await site.status(), { localOffset: 0, problem });
    wrong.crash();
    cluster.objectStore(option ?? 'file:///local').objects.clear();
    t.strictSame(await site.read(), site.offsets, 'the host is lost with its volume');
  });
}

t.test('eviction continues while a quorum shares the directory', async (t) => {
  const site = await ArchivedCluster.start(options, { size: 3 });
  const [wrong] = site.cluster.others(await site.cluster.leader());
  await site.run(wrong.stop());
  wrong.mounts.set(archive, 'file:///local');
  await site.run(wrong.start(options));
  await site.append(40, 20_000, 90_000);
  const { localOffset = 0, problem } = await site.status();
  t.ok(localOffset > 0);
  t.equal(problem, undefined);
});
