/** What version 6 of the streams stores. */
import { createHash } from 'node:crypto';
import t from 'tap';
import { encodeBatch } from '../../streams/state/append-batch.js';
import { entriesIn } from '../../streams/state/feed-entries.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { LocalStreams } from './local-streams.js';

const indexOf = ({ store }: LocalStreams): Buffer[] =>
  [...store.entries<Buffer>({ prefix: 'data/' })].flatMap(([key, page]) =>
    key.includes('/p/') ? [page] : [],
  );

async function withOrders(count: number): Promise<LocalStreams> {
  const streams = await LocalStreams.open(6);
  streams.apply({ op: 'feed', prefix: 'o/', exists: true });
  for (let i = 0; i < count; i += 1)
    streams.apply({ op: 'create', path: `o/${i}`, isClosed: false }, `<${i}>`.padEnd(200));
  return streams;
}

t.test('a deleted stream leaves the index, with the copy of its data', async (t) => {
  const streams = await withOrders(1000);
  const pages = indexOf(streams).length;
  streams.apply({ op: 'delete', path: 'o/500' });
  streams.sweep();
  streams.timeMs += 1000;
  streams.sweep();
  t.notOk(Buffer.concat(indexOf(streams)).includes('<500>'));
  t.equal(indexOf(streams).flatMap(entriesIn).length, 999);

  for (let i = 0; i < 1000; i += 1) if (i % 10 > 0) streams.apply({ op: 'delete', path: `o/${i}` });
  streams.timeMs += 1000;
  streams.sweep();
  t.equal(indexOf(streams).flatMap(entriesIn).length, 99);
  t.ok(indexOf(streams).length <= pages / 5, 'sparse pages are joined');
});

t.test('a removed feed leaves no key', async (t) => {
  const streams = await withOrders(300);
  streams.apply({ op: 'feed', prefix: 'o/', exists: false });
  streams.sweep();
  t.same(
    streams.keys.filter((key) => /^feeds|^data\/\d+\/[pstg]\b/.test(key)),
    [],
  );
});

t.test('other streams are not indexed', async (t) => {
  const streams = await withOrders(0);
  streams.apply({ op: 'create', path: 'other', isClosed: false }, 'data');
  t.same(indexOf(streams), []);
});

/** A different digest needs a new machine version. */
const expected = '45196f468a457325695cd03b1c7bb5bbea35fbe3606c2b15cefd40b43332f377';

t.test('at machine version 6, commands produce the store and replies of 0.13.0', async (t) => {
  const streams = await LocalStreams.open(6);
  const dice = diceOf(seededRandom(1));
  const step = streams.churn(dice);
  const hash = createHash('sha256');
  const createTwo = (count: number) => {
    const firsts = [count, count % 100].map((name) => ({
      command: { op: 'append', path: `new/${name}`, closes: false, isFirst: true } as const,
      bytes: Buffer.from(String(name)),
    }));
    const applied = streams.applyEntry(encodeBatch(firsts));
    streams.offset += firsts.length;
    return applied;
  };
  let indexed = 0;
  for (let count = 1; count <= 3000; count += 1) {
    if (count % 400 === 100)
      streams.apply({ op: 'feed', prefix: '', exists: count % 1200 !== 900 });
    if (count % 700 === 0) streams.apply({ op: 'restored', lineage: count, end: streams.offset });
    const applied = count % 10 === 5 ? createTwo(count) : step();
    streams.timeMs += dice.below(1000);
    hash.update(JSON.stringify([applied?.reply, applied?.replies, applied?.work]));
    if (count % 20 !== 0) continue;
    for (const record of streams.store.copy()) hash.update(record);
    indexed += indexOf(streams).length;
  }
  t.ok(indexed > 0);
  t.equal(hash.digest('hex'), expected);
});
