/** Several replicas of a consumer: the lease, the conditional save, and an operator who moves the cursor. */
import type { Test } from 'tap';
import t from 'tap';
import { internal } from '../../client/internal.js';
import { deferred } from '../../common/call-scope.js';
import type { HoldCursorRequest } from '../../proto/cursor-lease.js';
import { ConsumerReplica, cursor } from './consumer-replica.js';
import { EventSite } from './event-site.js';
import { numbered } from './helpers.js';

const never = new AbortController().signal;
const entries = numbered(300);

/** `one` is active, and each entry takes 100 ms. */
async function twoReplicas(t: Test) {
  const site = await EventSite.start(t, { size: 3 });
  await site.run(site.log.append(entries));
  const start = async (name: string) => {
    const replica = new ConsumerReplica(site.cluster, name);
    const worker = await site.run(replica.consume(() => replica.work(100)));
    await site.pass(100);
    return Object.assign(replica, { worker });
  };
  const position = () => site.run(site.log.cursor(cursor).position());
  return { site, one: await start('one'), two: await start('two'), position };
}

t.test('the holder stays active through elections, and hands over at once', async (t) => {
  const { site, one, two } = await twoReplicas(t);
  await site.run(site.log.transfer());
  await site.pass(3000);
  const leader = await site.cluster.leader();
  leader.kill();
  await site.pass(15_000);
  t.same(two.seen, []);
  await site.run(one.worker.close());
  await site.pass(300);
  t.ok(two.seen.length > 0);
  await site.run(leader.start());
  await site.pass(30_000);
  t.same([...one.seen, ...two.seen], entries);
  t.same([...one.errors, ...two.errors], []);
});

t.test('a released cursor is free at once after a restart', async (t) => {
  const site = await EventSite.start(t);
  await site.append('a');
  await site.consumed(cursor);
  const node = site.cluster.node('n1');
  await site.run(node.stop());
  await site.run(node.start());
  await site.append('b');
  const startMs = site.cluster.clock.monotonicMs();
  t.same(await site.consumed(cursor), ['b']);
  t.ok(site.cluster.clock.monotonicMs() - startMs < 1000);
});

t.test('a crash repeats at most a second of work', async (t) => {
  for (const afterMs of [1300, 1550, 1800, 2050]) {
    const { site, one, two } = await twoReplicas(t);
    await site.pass(afterMs);
    one.crash();
    await site.pass(11_000);
    const repeated = two.seen.filter((text) => one.seen.includes(text));
    t.ok(two.seen.length > 0 && repeated.length <= 10, `${repeated.length} entries`);
    t.same(
      [...new Set([...one.seen, ...two.seen])],
      entries.slice(0, Number(two.seen.length + one.seen.length - repeated.length)),
    );
  }
});

t.test('a holder that thaws after its successor has finished changes nothing', async (t) => {
  const { site, one, two, position } = await twoReplicas(t);
  await site.pass(2000);
  one.clock.pause(60_000);
  const count = one.seen.length;
  await site.pass(50_000);
  await site.run(two.worker.close());
  const end = await position();
  t.equal(end, (await site.run(site.log.end())).dataEnd);
  await site.pass(20_000);
  t.same([await position(), one.seen.length], [end, count]);
  t.ok(one.deliveries.at(-1)?.signal.aborted);
  await site.append('later');
  await site.pass(1000);
  t.same(one.seen.slice(count), ['later'], 'it is a replica like any other');
});

t.test('a holder that is cut off stops before another one begins', async (t) => {
  const { site, one, two } = await twoReplicas(t);
  for (const { address } of site.cluster.nodes) site.cluster.clients.cut('one', address);
  await site.cluster.until('the takeover', () => two.seen.length > 0);
  const count = one.seen.length;
  t.ok(one.deliveries.at(-1)?.signal.aborted);
  site.cluster.clients.heal();
  await site.pass(10_000);
  t.equal(one.seen.length, count);
  t.match(one.errors, [{ message: /expired/ }, { message: /taken over/ }]);
});

const repairs: Record<string, (site: EventSite, offset: number) => Promise<unknown>> = {
  'set to the same position': (site, offset) =>
    site.log[internal].setCursor(cursor, { from: offset }),
  'removed and created again': async ({ log }, offset) => {
    await log.cursor(cursor).remove();
    await log.cursor(cursor).save(offset);
  },
};

for (const [what, repair] of Object.entries(repairs))
  for (const hasElection of [false, true])
    t.test(
      `a frozen holder obeys a cursor that was ${what}; election: ${hasElection}`,
      async (t) => {
        const { site, one, two, position } = await twoReplicas(t);
        await site.run(two.worker.close());
        await site.pass(1200);
        one.clock.pause(5000);
        await site.pass(100);
        const offset = Number(await position());
        const unsaved = one.deliveries.filter((entry) => entry.offset >= offset);
        t.ok(unsaved.length > 2);
        await site.run(repair(site, offset));
        if (hasElection) await site.run(site.log.transfer());
        await site.pass(10_000);
        for (const { id } of unsaved)
          t.equal(one.deliveries.filter((entry) => entry.id === id).length, 2);
      },
    );

t.test('after a set, the standby waits until the holder has stopped', async (t) => {
  const { site, one, two } = await twoReplicas(t);
  one.clock.pause(8000);
  await site.run(site.log[internal].setCursor(cursor, { from: 'start' }));
  await site.pass(12_000);
  t.same([two.seen, one.seen.filter((text) => text === entries[0]).length], [[], 2]);
});

t.test('a consumer leaves a handler that hangs when its entry is skipped', async (t) => {
  const site = await EventSite.start(t);
  await site.append('hangs', 'b');
  const replica = new ConsumerReplica(site.cluster, 'one');
  await site.run(replica.consume(({ data }) => data.length > 1 && deferred().promise));
  await site.pass(60_000);
  const [stuck] = replica.deliveries;
  const set = (expect: number) =>
    site.run(site.log[internal].setCursor(cursor, { from: stuck?.end }, expect));
  await t.rejects(set(1), { code: 'CONDITION_FAILED' });
  await set(0);
  await site.pass(2000);
  t.same([replica.seen, stuck?.signal.aborted], [['hangs', 'b'], true]);
  t.match(replica.errors, { length: 1, 0: { message: /has been running for more than/ } });
});

for (const count of [1, 2])
  t.test(`${count} replicas get past entries that block beyond the lease`, async (t) => {
    const site = await EventSite.start(t);
    await site.run(site.log.append(numbered(20)));
    const replicas = numbered(count).map((name) => new ConsumerReplica(site.cluster, name));
    for (const replica of replicas)
      void replica.consume(() => (replica.clock.pause(15_000), replica.work(20_000)));
    await site.pass(600_000);
    t.match(await site.run(site.log.cursors()), [{ lagBytes: 0 }]);
    const repeated = replicas.flatMap(({ seen }) => seen).length - 20;
    t.ok(repeated <= 3 * count, `${repeated} repetitions`);
  });

t.test('removing the cursor stops the holder and the standby', async (t) => {
  const { site, one, two, position } = await twoReplicas(t);
  await site.run(site.log.cursor(cursor).remove());
  await site.pass(2000);
  const count = one.seen.length;
  await site.pass(60_000);
  t.same([one.seen.length, two.seen, await position()], [count, [], undefined]);
  for (const { errors } of [one, two]) t.match(errors, [{ message: /was removed/ }]);
  await site.run(one.worker.close());
});

t.test('a script waits for the active replica, and repeats none of its work', async (t) => {
  const { site, one } = await twoReplicas(t);
  t.same(await site.consumed(cursor), []);
  t.same(one.seen, entries);
});

t.test('the leader moves a cursor only for its holder, from its position', async (t) => {
  const site = await EventSite.start(t);
  await site.append('x'.repeat(60_000), 'y'.repeat(60_000), 'z');
  await site.run(site.log.cursor(cursor).save(0));
  const { service } = await site.cluster.leader();
  const hold = (fields: Partial<HoldCursorRequest>) =>
    site.run(service.holdCursor({ name: cursor, session: 1, leaseMs: 1000, ...fields }, never));
  const { epoch = 0 } = await hold({});
  t.equal((await hold({})).epoch, epoch, 'a repeated acquisition');
  await site.run(service.saveCursor({ name: cursor, offset: 9, ifAbsent: true }, never));
  const move = async (expect: number, offset: number, fields: Partial<HoldCursorRequest> = {}) =>
    (await hold({ epoch, move: { expect, offset }, ...fields })).offset;
  t.equal(await move(0, 500), 500);
  t.equal(await move(500, 900), 900);
  t.equal(await move(0, 500), 900, 'a delayed copy');
  t.equal(await move(900, 950, { session: 2 }), 900, 'another session');
  t.equal(await move(900, 950, { epoch: epoch - 1 }), 900, 'an earlier epoch');
  for (const release of [false, true])
    await t.rejects(move(900, 500, { release }), { message: /cannot move its cursor back/ });
  const point = { end: await site.end(), chain: '0'.repeat(64) };
  await t.rejects(hold({ epoch, move: { expect: 900, offset: 950, point } }), {
    code: 'HISTORY_CHANGED',
  });
  for (const fields of [{ name: 'machine/x' }, { session: 0 }, { leaseMs: 0 }])
    await t.rejects(hold(fields), { code: 'INVALID_ARGUMENT' });

  t.equal(await move(900, 950, { release: true }), 950);
  t.equal(await move(950, 990), 950, 'after the release');
});
