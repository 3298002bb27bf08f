/** The positions of the log: their form, and their life through retries and retention. Ways back: simulation/positions. */
import t from 'tap';
import { formatPosition, isPosition, offsetOfPosition } from '../../proto/position.js';
import { copyAll } from '../../testing/disaster-recovery.js';
import { ArchivedCluster, evicting } from '../server/archive/archived-cluster.js';
import { fc } from '../support/seeds.js';
import { EventSite } from './event-site.js';
import { collect } from './helpers.js';

const large = 'x'.repeat(40_000);

t.test(
  'positions have only digits and lowercase letters, and sort like their offsets',
  async () => {
    const part = fc.tuple(fc.maxSafeNat(), fc.stringMatching(/^[0-9a-f]{16}$/));
    fc.assert(
      fc.property(fc.string(), part, part, (log, [one, oneProof], [other, otherProof]) => {
        const a = formatPosition(log, one, oneProof);
        const b = formatPosition(log, other, otherProof);
        const order = Math.sign(one - other);
        const sorts = order === 0 || (a < b === one < other && a.localeCompare(b, 'da') === order);
        return isPosition(a) && /^[\da-z]{41}$/.test(a) && offsetOfPosition(a) === one && sorts;
      }),
    );
  },
);

t.test('an entry has one position, whichever call returns it', async (t) => {
  const { log, run } = bound(await EventSite.start(t, { size: 3 }));
  const shared = await run(Promise.all([log.append(['a', 'b']), log.append(''), log.append('c')]));
  t.equal(shared[0].end, shared[2].end, 'the calls share a batch');
  const keyed = await run(Promise.all(['d', 'e'].map((key) => log.append(key, { key }))));
  const writer = log.writer({ producer: 'p' });
  const written = await run(writer.write('f').then(({ durable }) => durable));
  await run(log.cursor('other').save(0));
  const entries = await run(collect(log.read()));
  const positions = entries.map(({ position }) => position);
  t.same(
    [...shared, ...keyed, written].map(({ position }) => position),
    positions.slice(1),
  );
  t.same(positions.toSorted(), positions);
  t.equal((await run(log.append('d', { key: 'd' }))).position, keyed[0]?.position);
  t.equal((await run(writer.last()))?.position, written.position);
  t.equal((await run(log.end())).position, written.position);
  const delivered: unknown[] = [];
  await run(log.consume('all', { follow: false }, (delivery) => delivered.push(delivery)));
  for (const values of [entries, delivered])
    t.same(
      values.map((value) => JSON.parse(JSON.stringify(value)).position),
      positions,
    );
  t.equal(JSON.parse(JSON.stringify(written)).position, written.position);
  t.same(Object.keys({ ...entries[0] }), ['offset', 'end', 'time', 'data']);
});

t.test('from excludes the entry of a position, and to includes it', async (t) => {
  const site = await EventSite.start(t);
  await site.run(site.log.append(['a', 'b', 'c', 'd']));
  const [a, , c, d] = (await site.run(collect(site.log.read()))).map(({ position }) => position);
  t.same(await site.texts({ from: a, to: c }), ['b', 'c']);
  t.same(await site.texts({ last: 2, to: c }), ['b', 'c']);
  t.same(await site.texts({ from: a, to: c, follow: true }), ['b', 'c']);
  t.same(await site.texts({ from: c, to: a }), []);
  t.same(await site.texts({ from: d }), []);
  await t.rejects(site.run(site.log.append('e', { expect: c ?? '' })), {
    code: 'CONDITION_FAILED',
  });
  await site.run(site.log.fence('token', { expect: d ?? '' }));
  await site.run(site.log.append('e', { expect: d ?? '' }));
});

t.test('malformed positions are refused', async (t) => {
  const site = await EventSite.start(t);
  const { position } = await site.run(site.log.append('a'));
  const unsafe = `p${'9'.repeat(40)}`;
  for (const bad of [
    '',
    '12',
    position.slice(0, -1),
    position.toUpperCase(),
    `${position}\n`,
    unsafe,
  ])
    for (const call of [
      (): Promise<unknown> => site.texts({ from: bad }),
      () => site.texts({ to: bad }),
      () => site.log.append('b', { expect: bad }),
      () => site.log.trim(bad),
      () => site.log.cursor('c').save(bad),
      () =>
        site.cluster
          .node('n1')
          .service.append(
            { entries: [Buffer.from('b')], expectPosition: bad },
            new AbortController().signal,
          ),
    ])
      await t.rejects(Promise.resolve<unknown>(call()), { code: 'OFFSET_INVALID' });
});

t.test('a number inside an entry or a header fails, and names the next entry', async (t) => {
  const site = await EventSite.start(t);
  const first = await site.run(site.log.append(['one', 'two']));
  const { offset: third } = await site.run(site.log.append('three'));
  const [one = 0, two = 0] = first.offsets;
  for (const [from, end] of [
    [one - 5, one],
    [one + 2, two],
    [two + 2, third],
  ]) {
    const expected = { code: 'OFFSET_INVALID', end, message: `the next entry is at offset ${end}` };
    await t.rejects(site.texts({ from }), expected);
  }
  await t.rejects(site.consumed('new', { from: one + 2 }), { code: 'OFFSET_INVALID', end: two });
  t.same(await site.texts({ from: one + 1 }), ['two', 'three']);
});

t.test('the position of an empty log precedes every entry', async (t) => {
  const site = await EventSite.start(t);
  const { position } = await site.run(site.log.end());
  t.same(await site.texts({ from: position }), []);
  const follower = site.follow({ from: position });
  await site.run(site.log.append('a', { expect: position }));
  await t.rejects(site.run(site.log.append('b', { expect: position })), {
    code: 'CONDITION_FAILED',
  });
  t.same(await site.texts({ from: position }), ['a']);
  await site.pass(100);
  t.same(follower.seen, ['a']);
});

t.test('a position of another log of the cluster is WRONG_CLUSTER', async (t) => {
  const { log, run } = bound(await EventSite.start(t));
  await run(log.logs.create('orders'));
  const orders = log.log('orders');
  const [own, named] = await run(Promise.all([log.append('a'), orders.append('a')]));
  for (const [client, { position }] of [
    [log, named],
    [orders, own],
  ] as const) {
    const wrong = { code: 'WRONG_CLUSTER' };
    const message = /than that of cluster [\da-f]+;/;
    await t.rejects(run(collect(client.read({ from: position }))), { ...wrong, message });
    await t.rejects(run(client.trim(position)), wrong);
    for (const key of [undefined, 'key'])
      await t.rejects(run(client.append('b', { expect: position, key })), wrong);
  }
  await run(orders.append('b', { expect: named.position, key: 'key' }));
});

/** Fills segments with batches that have no entries, and trims them. */
async function trimIdle(site: EventSite): Promise<number> {
  const { end } = await site.run(site.log.end());
  while ((await site.end()) < end + 2 ** 16) await site.run(site.log.fence('t'.repeat(60)));
  const { firstOffset } = await site.run(site.log.trim(await site.end()));
  await site.pass(5000);
  return firstOffset;
}

t.test('a position at the start of a trimmed log resumes, and an earlier one fails', async (t) => {
  const site = await EventSite.start(t);
  const results = [];
  for (let i = 0; i < 5; i += 1) results.push(await site.run(site.log.append(i + large)));
  const { firstOffset } = await site.run(site.log.trim(results[3]?.position ?? ''));
  await site.pass(5000);
  const index = results.findIndex(({ end }) => end === firstOffset);
  t.ok(index > 0);
  t.equal((await site.texts({ from: results[index]?.position })).length, 4 - index);
  const earlier = results[index - 1]?.position ?? '';
  await t.rejects(site.texts({ from: earlier }), { code: 'OFFSET_TRIMMED', firstOffset });
  await t.rejects(site.consumed('new', { from: earlier }), { code: 'OFFSET_TRIMMED' });
  t.same(await site.run(site.log.trim(earlier)), { firstOffset });
});

t.test('the position of the last entry outlives that entry', async (t) => {
  const site = await EventSite.start(t);
  const { position: empty } = await site.run(site.log.end());
  await trimIdle(site);
  t.same(await site.texts({ from: empty }), []);
  const { position, end } = await site.run(site.log.append('a', { key: 'a' }));
  t.ok((await trimIdle(site)) > end);
  await copyAll(site.cluster);
  await t.rejects(site.texts({ from: empty }), { code: 'OFFSET_TRIMMED' });
  t.equal((await site.run(site.log.end())).position, position);
  t.equal((await site.run(site.log.append('a', { key: 'a' }))).position, position);
  await site.run(site.log.append('b', { expect: position }));
  t.same(await site.texts({ from: position }), ['b']);
  t.same(await site.consumed('new', { from: position }), ['b']);
});

t.test('a lost position fails although a trim has removed its offset', async (t) => {
  const site = await EventSite.start(t);
  const revert = await copyAll(site.cluster);
  const lost = await site.run(site.log.append('lost', { key: 'lost' }));
  await revert();
  t.equal((await site.run(site.log.append('anew', { key: 'anew' }))).end, lost.end);
  const changed = { code: 'HISTORY_CHANGED' };
  await t.rejects(site.run(site.log.trim(lost.position)), changed);
  await trimIdle(site);
  await t.rejects(site.texts({ from: lost.position }), changed);
  await t.rejects(site.run(site.log.append('b', { expect: lost.position })), changed);
});

const rewrites = { kept: undefined, equal: 'anew', shorter: 'a', longer: 'a longer', none: '' };

for (const [name, text] of Object.entries(rewrites))
  for (const start of name === 'equal' ? ['start', 'position'] : ['start'])
    t.test(`a disconnected reader from ${start} at an empty gap: ${name}`, async (t) => {
      const site = await EventSite.start(t);
      const { cluster, log } = site;
      await site.append('first');
      const revert = await copyAll(cluster);
      const { position } = await site.run(log.append('lost'));
      // The entry is neither the first nor the last batch of its page.
      for (let i = 0; i < 5; i += 1) await site.run(log.fence('token'));
      const reader = site.follow({ from: start === 'start' ? start : position });
      await site.pass(1000);
      const seen = [...reader.seen];
      for (const { address } of cluster.nodes) cluster.clients.cut('reader', address);
      if (text !== undefined) await revert();
      site.log = cluster.client('writer');
      if (text) await site.append(text);
      await trimIdle(site);
      await site.append('next');
      cluster.clients.heal();
      const result = await site.run(Promise.race([reader.ended, cluster.sleep(60_000)]));
      if (text === undefined) t.same([result, reader.seen], [undefined, [...seen, 'next']]);
      else
        t.same(
          [(result as { code?: string } | undefined)?.code, reader.seen],
          ['HISTORY_CHANGED', seen],
        );
    });

t.test("a follower from 'end' notices a revert before its first entry", async (t) => {
  const site = await EventSite.start(t);
  const { cluster } = site;
  const revert = await copyAll(cluster);
  await site.append('lost');
  const reader = site.follow({ from: 'end' });
  await site.pass(1000);
  for (const { address } of cluster.nodes) cluster.clients.cut('reader', address);
  await revert();
  site.log = cluster.client('writer');
  await site.append('anew');
  await site.append('next');
  cluster.clients.heal();
  const result = await site.run(Promise.race([reader.ended, cluster.sleep(60_000)]));
  t.match([result, reader.seen.length], [{ code: 'HISTORY_CHANGED' }, 0]);
});

t.test('a running client finds the leader after a revert has lowered the terms', async (t) => {
  const site = await EventSite.start(t, { size: 3 });
  const { cluster } = site;
  const revert = await copyAll(cluster);
  for (let round = 0; round < 4; round += 1) {
    for (let election = 0; election < 2; election += 1) {
      await copyAll(cluster);
      await site.append('lost');
    }
    await revert();
    await site.append('anew');
    t.same(await site.texts(), ['anew']);
  }
});

t.test('a position resumes in the archive', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  const { position } = await site.run(site.client.append('first', { key: 'first' }));
  await site.append(40);
  await site.pass(15_000);
  const before = site.store.calls.get;
  const entries = await site.run(collect(site.client.read({ from: position })));
  t.same(
    entries.map(({ offset }) => offset),
    site.offsets,
  );
  t.ok(site.store.calls.get > before);
});

t.test('the retry of an evicted append does not read the archive', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  const append = () => site.run(site.client.append('first', { key: 'first' }));
  const first = await append();
  await site.append(40);
  await site.pass(15_000);
  const before = site.store.calls.get;
  const { existing, offset, position } = await append();
  t.same([existing, offset, site.store.calls.get], [true, first.offset, before]);
  t.equal(offsetOfPosition(position), first.end);
  await t.rejects(site.run(collect(site.client.read({ from: position }))), {
    code: 'OFFSET_INVALID',
  });
});

function bound(site: EventSite): Pick<EventSite, 'log' | 'run'> {
  return { log: site.log, run: (work) => site.run(work) };
}
