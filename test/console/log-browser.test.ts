import t from 'tap';
import type { EntryMatch, EntryRange, Position } from '../../console/backend/console-messages.js';
import { rowsMax } from '../../console/backend/console-messages.js';
import { LogBrowser } from '../../console/backend/log-browser.js';
import { below, pick, seededRandom } from '../../testing/seeded-random.js';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';
import { firstSeed } from '../support/seeds.js';

const cluster = await EmbeddedCluster.start(t, 1, { segmentBytesMax: 64 * 1024 });
const client = cluster.node('n1').client();
t.teardown(() => client.close());
const browser = new LogBrowser(client, new AbortController().signal);

async function rangeAt(position: Position): Promise<EntryRange> {
  return (await browser.ranges(position).next()).value as EntryRange;
}

const offsetsOf = ({ entries }: EntryRange): number[] => entries.map(({ offset }) => offset);

async function storedOffsets(): Promise<number[]> {
  const offsets: number[] = [];
  for await (const { offset } of client.read()) offsets.push(offset);
  return offsets;
}

t.test('an empty log has an empty tail', async (t) => {
  const { entries, isFirst, isLast } = await rangeAt({});
  t.strictSame([entries, isFirst, isLast], [[], true, true]);
});

t.test('paging in either direction shows every entry once, also after a trim', async (t) => {
  const random = seededRandom(firstSeed);
  for (let batch = 0; batch < 30; batch += 1) {
    const length = pick([1, 7, rowsMax, rowsMax + 1], random);
    await client.append(Array.from({ length }, () => Buffer.alloc(below(600, random))));
    if (batch % 6 === 0) await client.append(Buffer.alloc(200_000));
    if (batch % 4 === 0) await client.cursor('reader').save(0);
  }
  for (const isTrimmed of [false, true]) {
    if (isTrimmed) {
      await client.cursor('reader').remove();
      await client.trim(Math.floor((await client.end()).end / 2));
      await until('the trim', async () => (await cluster.node('n1').status()).firstOffset > 0);
    }
    const stored = (await storedOffsets()).join();
    t.equal((await rangeAt({ from: 1 })).missed?.isRemoved, isTrimmed);
    let range = await rangeAt({ from: 0 });
    const forwards = offsetsOf(range);
    while (!range.isLast) forwards.push(...offsetsOf((range = await rangeAt({ from: range.to }))));
    t.equal(forwards.join(), stored);
    const backwards = offsetsOf((range = await rangeAt({})));
    while (!range.isFirst)
      backwards.unshift(...offsetsOf((range = await rangeAt({ before: range.from }))));
    t.equal(backwards.join(), stored);
  }
});

t.test('a tail continues its previous range, or says that it skips to the end', async (t) => {
  const tail = browser.ranges({});
  await tail.next();
  for (const count of [rowsMax, rowsMax + 1, 1]) {
    await client.append(Array.from({ length: count }, () => 'entry'));
    const range = (await tail.next()).value as EntryRange;
    t.equal(range.continues, count <= rowsMax);
    t.same(offsetsOf(range), (await storedOffsets()).slice(-Math.min(count, rowsMax)));
  }
});

t.test('an entry is found by its time and read in slices', async (t) => {
  const timeMs = Number((await rangeAt({})).entries.at(-1)?.timeMs) + 1;
  t.same(offsetsOf(await rangeAt({ timeMs })), []);
  await until('a later time', () => Date.now() > timeMs + 5);
  const { offset } = await client.append('a later entry');
  t.same(offsetsOf(await rangeAt({ timeMs })), [offset]);
  t.has(await browser.entry(offset, 8), { data: btoa('entry'), bytes: 13 });
  await t.rejects(browser.entry(offset + 1, 0), { code: 'OFFSET_INVALID' });
});

t.test('a search finds every match once across its limits', async (t) => {
  const { offset: from } = await client.append('the first NEEDLE, and a needle');
  await client.append(Array.from({ length: rowsMax + 10 }, (_, index) => `needle ${index}`));
  for (let i = 0; i < 3; i += 1) await client.append(Buffer.alloc(2 ** 20, 'x'));
  await client.append(`${'x'.repeat(100_000)}Needle`);
  const states: string[] = [];
  const matches: EntryMatch[] = [];
  for (let next = from; states.at(-1) !== 'complete';) {
    for await (const progress of browser.search('needle', next, 2 * 2 ** 20)) {
      if (progress.state !== 'running') states.push(progress.state);
      matches.push(...progress.matches);
      ({ next } = progress);
    }
  }
  t.same(states, ['full', 'limit', 'complete']);
  t.equal(new Set(matches.map(({ offset }) => offset)).size, rowsMax + 12);
  t.equal(matches.length, rowsMax + 12);
  t.same(matches[0]?.excerpt, { before: 'the first ', match: 'NEEDLE', after: ', and a needle' });
  const { offset = 0, at = 0 } = matches.at(-1) ?? {};
  t.match(atob((await browser.entry(offset, at)).data), /^x+Needle$/);
});

t.test('a search starts where a trimmed log does, and can be cancelled', async (t) => {
  const cancellation = new AbortController();
  const search = new LogBrowser(client, cancellation.signal).search('absent', 0);
  t.has((await search.next()).value, { state: 'running', isFirst: true });
  cancellation.abort();
  await t.rejects(search.next(), { code: 'CANCELLED' });
  await t.rejects(browser.search('', 0).next(), { code: 'INVALID_ARGUMENT' });
});

t.test('a range says why it does not begin at the requested offset', async (t) => {
  const { offset: first } = await client.append('first');
  const { offset: last, end } = await client.append('last');
  const missedAt = async (from: number) => (await rangeAt({ from })).missed;
  for (const from of [0, first, last, end]) t.equal(await missedAt(from), undefined);
  for (const [offset, inside] of [
    [first + 1, first],
    [last - 1, undefined],
    [end - 1, last],
  ] as const)
    t.same(await missedAt(offset), { offset, inside, isRemoved: false });
});
