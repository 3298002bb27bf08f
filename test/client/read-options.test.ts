/** Where a read begins and ends, and how much it transfers. */
import t from 'tap';
import type { ReadOptions } from '../../client/read/read-options.js';
import type { Entry } from '../../proto/entries.js';
import { tailsMax } from '../../proto/limits.js';
import { fc, runs } from '../support/seeds.js';
import { EventSite, record } from './event-site.js';
import { collect } from './helpers.js';

/** Appends batches of mixed sizes, with records, saves of cursors and equal times among them. */
async function fill(site: EventSite): Promise<void> {
  const below = (count: number): number => Math.floor(site.cluster.random.fraction() * count);
  const text = (): string =>
    below(4) === 0 ? record : 'x'.repeat(below(12) === 0 ? 20_000 : below(300));
  for (let batch = 0; batch < 100; batch += 1) {
    await site.run(site.log.append(Array.from({ length: 1 + below(5) }, text)));
    if (below(4) === 0) await site.run(site.log.cursor('other').save(await site.end()));
    if (below(3) === 0) await site.pass(below(100));
  }
}

function expected(all: readonly Entry[], options: ReadOptions): number[] {
  const { from = 0, since = 0, last = Infinity, to = Infinity, limit } = options;
  return all
    .filter(
      ({ offset, time }) =>
        offset >= Number(from) && offset < Number(to) && Number(time) >= Number(since),
    )
    .slice(-last)
    .slice(0, limit)
    .map(({ offset }) => offset);
}

function anyOptions(all: readonly Entry[]): fc.Arbitrary<ReadOptions> {
  const near = (values: number[]) =>
    fc.tuple(fc.constantFrom(...values), fc.integer({ min: -1, max: 1 })).map(([a, b]) => a + b);
  const offset = near(all.map((entry) => entry.offset));
  const time = near(all.map((entry) => entry.time.getTime()));
  const count = fc.oneof(fc.integer({ min: 1, max: 8 }), fc.integer({ min: 1, max: 400 }));
  const start = fc.oneof(
    fc.constant({}),
    fc.record({
      from: fc.constantFrom(...all.flatMap((one) => [one.offset, one.offset + 1, one.end])),
    }),
    fc.record({ last: count }),
    fc.record({
      since: fc.oneof(
        time,
        time.map((ms) => new Date(ms)),
        fc.constantFrom(0, 2 ** 50),
      ),
    }),
  );
  const rest = fc.record({
    to: fc.option(fc.oneof(offset, offset, fc.constantFrom(0, 2 ** 40)), {
      nil: undefined,
      freq: 2,
    }),
    limit: fc.option(count, { nil: undefined, freq: 2 }),
    pageBytes: fc.constantFrom(undefined, 5000),
    follow: fc.boolean(),
  });
  return fc.tuple(start, rest).map(([one, other]) => ({ ...one, ...other }));
}

async function offsetsOf(site: EventSite, options: ReadOptions): Promise<number[]> {
  const caughtUp = new AbortController();
  const entries = site.log.read({
    ...options,
    signal: caughtUp.signal,
    onCaughtUp: () => caughtUp.abort(),
  });
  return (await site.run(collect(entries))).map(({ offset }) => offset);
}

for (const kind of ['named', 'trimmed', 'archived'] as const) {
  t.test(`every combination of options agrees with an array: ${kind} log`, async (t) => {
    const node = kind === 'archived' ? { archive: 's3://bucket', retainBytes: 2 ** 17 } : {};
    const site = await EventSite.start(t, { size: kind === 'named' ? 3 : 1, node });
    if (kind === 'named') site.log = site.log.log((await site.run(site.log.logs.create('a'))).name);
    await fill(site);
    if (kind === 'trimmed') await site.run(site.log.trim((await site.end()) >> 1));
    await site.pass(15_000);
    const { firstOffset, archive } = await site.cluster.node('n1').status();
    t.equal((archive?.localOffset ?? firstOffset) > 0, kind !== 'named');
    const all = await site.run(collect(site.log.read()));
    const agrees = async (options: ReadOptions, hasCursor: boolean): Promise<boolean> => {
      if (!hasCursor)
        return (await offsetsOf(site, options)).join() === expected(all, options).join();
      const { from, since, last } = options;
      const found: number[] = [];
      const start = { from, since, last };
      await site.run(
        site.log.consume('model', { ...start, follow: false }, ({ offset }) => found.push(offset)),
      );
      await site.run(site.log.cursor('model').remove());
      return found.join() === expected(all, start).join();
    };
    const property = fc.asyncProperty(anyOptions(all), fc.boolean(), agrees);
    await t.resolves(fc.assert(property, { numRuns: runs(80, 1500), endOnFailure: true }));
  });
}

t.test('since and last work on an empty log, and then follow it', async (t) => {
  const site = await EventSite.start(t);
  const starts = [{ last: 5 }, { since: '1h' }, { since: '1970-01-01' }];
  for (const start of starts) t.same(await site.texts(start), []);
  const followers = starts.map((start) => site.follow(start));
  await site.pass(100);
  await site.append('a');
  await site.pass(100);
  for (const { seen } of followers) t.same(seen, ['a']);
});

t.test('contradictory and invalid options are refused', async (t) => {
  const site = await EventSite.start(t);
  const cases: [ReadOptions, RegExp][] = [
    [{ from: 0, last: 1 }, /options from and last .* only one/],
    [{ since: 0, last: 1 }, /options since and last/],
    [{ since: new Date('never') }, /since of read must be a valid Date/],
    [{ since: '2026-02-30' }, /since of read must be/],
    [{ last: 0 }, /positive integer/],
  ];
  for (const [options, message] of cases) await t.rejects(site.texts(options), { message });
});

/** The result reads with the options, and resolves with the bytes that the node has sent. */
async function countTransfers(site: EventSite): Promise<(options: ReadOptions) => Promise<number>> {
  const { service } = await site.cluster.leader();
  const [tail, read] = [service.tail.bind(service), service.read.bind(service)];
  let bytes = 0;
  service.read = async (...call) => {
    const page = await read(...call);
    bytes += page.batches.length;
    return page;
  };
  service.tail = (request, handlers) =>
    tail(request, {
      onClose: (error) => handlers.onClose(error),
      onPage(page) {
        bytes += page.batches.length;
        handlers.onPage(page);
      },
    });
  return async (options) => {
    bytes = 0;
    if ((await site.texts(options)).length === 0) throw new Error('nothing was read');
    await site.pass(100);
    return bytes;
  };
}

t.test('a search by time transfers only the batch that it finds', async (t) => {
  const site = await EventSite.start(t, { node: { segmentBytesMax: 2 ** 22 } });
  const imported = Array<string>(1000).fill('x'.repeat(200));
  for (let i = 0; i < 30; i += 1) await site.run(site.log.append(imported));
  const bytes = await (await countTransfers(site))({ since: 0, limit: 20 });
  t.ok(bytes > 200_000 && bytes < 250_000, `${bytes} bytes`);
});

t.test('a short read transfers little more than its entries', async (t) => {
  const site = await EventSite.start(t, { node: { segmentBytesMax: 2 ** 22 } });
  const small = Array<string>(20).fill('x'.repeat(100));
  for (let i = 0; i < 200; i += 1) await site.run(site.log.append(small));
  const [from] = await offsetsOf(site, { last: 1, to: 5100 });
  const beforeLarge = await site.run(site.log.append('x'));
  await site.append('y'.repeat(200_000));
  for (let i = 0; i < 20; i += 1) await site.run(site.log.append(small));
  const transferred = await countTransfers(site);
  for (const options of [
    { from, limit: 1 },
    { from, to: 5300 },
    { from: beforeLarge.offset, limit: 1 },
    { from: beforeLarge.offset, to: beforeLarge.end },
    { last: 20 },
    { last: 20, to: 100_000 },
    { since: 0, limit: 1 },
  ]) {
    const bytes = await transferred(options);
    t.ok(bytes > 0 && bytes < 64 * 1024, `${JSON.stringify(options)}: ${bytes} bytes`);
  }
});

t.test('a read fails only if every node has its limit of followers', async (t) => {
  const site = await EventSite.start(t, { size: 3 });
  await site.append('a');
  const [first, second, third] = site.cluster.nodes.map(({ service }) => () => {
    const handlers = { onPage: () => {}, onClose: () => {} };
    return Array.from({ length: tailsMax }, () => service.tail({ offset: 0, limit: 0 }, handlers));
  });
  first?.();
  second?.();
  for (let i = 0; i < 5; i += 1) t.same(await site.texts({ limit: 1 }), ['a']);
  await site.pass(100);
  const tails = third?.() ?? [];
  const refusal = { code: 'RESOURCE_EXHAUSTED', limit: tailsMax, message: /too many readers/ };
  await t.rejects(site.texts({ limit: 1 }), refusal);
  t.match(await site.run(site.follow({}).ended), refusal);
  site.cluster.clock.after(3000, () => tails.pop()?.close());
  t.same(await site.consumed('mailer'), ['a'], 'a consumer waits');
});
