/** A read without `follow` that ends normally is complete. */
import t from 'tap';
import type { ReadOptions } from '../../client/read/read-options.js';
import { EventSite } from './event-site.js';
import { numbered } from './helpers.js';

/** Returns what the loop has received, and the code of its error. `onEntry` gets the count so far. */
async function outcomeOf(
  site: EventSite,
  options: ReadOptions,
  onEntry: (count: number) => unknown = () => {},
): Promise<[count: number, code?: string]> {
  let count = 0;
  const loop = async (): Promise<void> => {
    for await (const _ of site.log.read(options)) await onEntry((count += 1));
  };
  return site.run(loop()).then(
    () => [count],
    ({ code }) => [count, code],
  );
}

t.test('without a quorum, a node that is behind yields what it has, and throws', async (t) => {
  const site = await EventSite.start(t, { size: 3 });
  const { cluster } = site;
  const { end: to } = await site.run(site.log.append('first'));
  await site.pass(1000);
  const leader = await cluster.leader();
  const [behind, other] = cluster.others(leader);
  behind.crash();
  await site.append(...numbered(9));
  for (const node of [leader, other]) node.crash();
  await site.run(behind.start());
  // The node has saved no commit offset, so it may not even serve the first entry.
  const { commitOffset } = await site.run(behind.status());
  const count = commitOffset < to ? 0 : 1;
  for (const options of [{}, { limit: 2 }, { since: 0 }, { last: 1, limit: 1 }])
    t.same(await outcomeOf(site, options), [count, 'NO_LEADER'], JSON.stringify(options));
  t.same(await outcomeOf(site, { to: commitOffset }), [count]);
});

t.test('without a quorum, a read that reaches its end or limit succeeds', async (t) => {
  const site = await EventSite.start(t, { size: 3 });
  await site.append(...numbered(10));
  const to = await site.end();
  await site.pass(1000);
  for (const node of site.cluster.nodes.slice(1)) node.crash();
  await site.pass(10_000);
  t.same(await outcomeOf(site, {}), [10, 'NO_LEADER']);
  t.same(await outcomeOf(site, { to }), [10]);
  t.same(await outcomeOf(site, { limit: 10 }), [10]);
  t.same(await outcomeOf(site, { last: 3, to }), [3]);
});

for (const [how, code] of [
  ['abort', 'CANCELLED'],
  ['close', 'CLOSED'],
] as const)
  t.test(`${how} ends only a follower without an error`, async (t) => {
    const cases: [ReadOptions, unknown][] = [
      [{}, [2, code]],
      [{ limit: 2 }, [2]],
      [{ follow: true }, [2]],
    ];
    for (const [options, expected] of cases) {
      const site = await EventSite.start(t);
      await site.append(...numbered(40));
      const controller = new AbortController();
      const stop = () => (how === 'abort' ? controller.abort() : site.log.close());
      const { signal } = controller;
      const outcome = await outcomeOf(
        site,
        { ...options, signal },
        (count) => count === 2 && stop(),
      );
      t.same(outcome, expected, JSON.stringify(options));
    }
  });

t.test('a read asks for the end again until its pages have arrived', async (t) => {
  const site = await EventSite.start(t, { size: 3 });
  await site.append(...numbered(30));
  let received = 0;
  // As on a slow link, where the reply waits behind the pages.
  for (const { service } of site.cluster.nodes) {
    const end = service.end.bind(service);
    service.end = (...args) => (received < 25 ? new Promise(() => {}) : end(...args));
  }
  const slowly = (count: number): Promise<void> => {
    received = count;
    return site.cluster.sleep(1000);
  };
  t.same(await outcomeOf(site, {}, slowly), [30]);
});
