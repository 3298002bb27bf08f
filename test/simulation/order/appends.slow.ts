/** The rare ways in which one append could overtake another. simulation.slow.ts has the common ones. */
import t from 'tap';
import { deferred } from '../../../common/call-scope.js';
import { AppendLane } from '../../../streams/service/append-lane.js';
import { firstSeed } from '../../support/seeds.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import { all, text, textOf } from '../../streams/simulated-streams.js';
import type { Streams } from '../../../index.js';

const sharded = await ShardedCluster.start(firstSeed);
const { cluster } = sharded;
const letters = Array.from({ length: 60 }, (_, index) => String.fromCodePoint(48 + index));

/** Spreads the calls over some round trips, and awaits none. */
async function appendLetters(streams: Streams, path: string): Promise<void> {
  const appends = [];
  for (const letter of letters) {
    appends.push(streams.append(path, letter));
    await cluster.sleep(0.3);
  }
  await Promise.all(appends);
}

t.test('a process that does not know the shard yet', async (t) => {
  const test = async () => {
    const writer = await sharded.outside('stale');
    await writer.create('first', text);
    await sharded.on('n1').shard('shard/', { logs: 1 });
    await sharded.on('n1').create('shard/1', text);
    await appendLetters(writer, 'shard/1');
    t.equal(await textOf(writer.read('shard/1')), letters.join(''));
  };
  await cluster.clock.run(test());
});

t.test('a replica that does not know the stream yet', async (t) => {
  const test = async () => {
    const lagging = await sharded.outside('lagging', true);
    for (let round = 0; round < 10; round += 1) {
      await sharded.on((await cluster.leader()).id).create(`new/${round}`, text);
      await appendLetters(lagging, `new/${round}`);
      t.equal(await textOf(lagging.read(`new/${round}`)), letters.join(''));
    }
  };
  await cluster.clock.run(test());
});

t.test('an append that has failed does not arrive after a later one', async (t) => {
  const test = async () => {
    const writer = await sharded.outside('delayed');
    await writer.create('late', text);
    const released = deferred<void>();
    sharded.delayOf = ({ right }) => (right === 'append' ? released.promise : undefined);
    await t.rejects(writer.append('late', 'a'), { code: 'UNAVAILABLE', outcome: 'unknown' });
    // Only the append is still on its way. The attempts to revoke it were lost.
    sharded.drops = ({ payload }) => payload.includes('revoke');
    sharded.delayOf = () => undefined;
    await writer.append('late', 'b');
    released.resolve();
    await cluster.sleep(1000);
    t.equal(await textOf(writer.read('late')), 'b');
  };
  await cluster.clock.run(test());
});

t.test('an append is not repeated once a later one is stored', async (t) => {
  const lane = new AppendLane();
  const [first, second, third] = [lane.add(), lane.add(), lane.add()];
  for (const place of [first, second]) {
    t.ok(lane.admits(place, undefined, 'link'));
    lane.sent(place, undefined, 'link');
  }
  t.notOk(lane.admits(first, undefined, 'link'), 'the retry waits for the outcome of the second');
  t.notOk(lane.admits(third, undefined, 'link'), 'and so does a new append');
  lane.remove(second, true);
  t.ok(lane.admits(first, undefined, 'link'));
  t.has(lane.refusalOf(first, false), { code: 'UNAVAILABLE', outcome: 'none' });
  lane.remove(first, false);
  t.same([lane.admits(third, undefined, 'link'), lane.refusalOf(third, false)], [true, undefined]);
});

t.test('a fork, a consumer and a listing take their turns', async (t) => {
  const test = async () => {
    const streams = await sharded.outside('turns');
    const consumer = streams.consumer('turns/a', 'c');
    const [, first, , , , position, listed] = await Promise.all([
      streams.create('turns/a', text),
      streams.append('turns/a', '1'),
      streams.fork('turns/a', 'turns/b'),
      consumer.save('now'),
      Promise.all([streams.append('turns/a', '2'), streams.append('turns/b', '3')]),
      consumer.position(),
      all(streams.list({ prefix: 'turns/' })),
    ]);
    t.equal(position, first.nextOffset);
    t.same(await Promise.all(listed.map(({ path }) => textOf(streams.read(path)))), ['12', '13']);
  };
  await cluster.clock.run(test());
});
