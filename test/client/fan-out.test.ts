import t from 'tap';
import { createClient } from '../../client/client.js';
import type { Environment } from '../../client/cluster/cluster-view.js';
import type { Level } from '../../client/write/fan-out.js';
import { FanOut, pauseMsMax } from '../../client/write/fan-out.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { VirtualClock } from '../../testing/virtual-clock.js';
import { FakeCluster } from './fake-cluster.js';
import { entriesIn } from './helpers.js';
import { SlowLink } from './slow-link.js';

const batchBytes = 2 ** 20;

/** A policy on a network whose busiest link determines how long a batch takes. */
class Model {
  readonly clock = new VirtualClock();
  readonly fanOut = new FanOut(this.clock);
  /** As a multiple of a node's link, which carries a batch in 50 ms. */
  clientLink: number;
  /** Each batch takes up to this share longer. */
  jitter = 0;
  idleMs = 0;
  /** What other clients append with each batch. */
  othersBytes = 0;
  /** Replaces the links. */
  batchMs: Record<Level, number> | undefined;
  #end = 0;
  readonly #followers: number;
  readonly #random = seededRandom(1);

  constructor(followers: number, clientLink: number) {
    this.#followers = followers;
    this.clientLink = clientLink;
  }

  /** Returns the throughput as a share of a node's link, and the share of the batches at each level. */
  async run(durationMs: number): Promise<Record<Level | 'throughput', number>> {
    const { clock, fanOut } = this;
    const counts = { all: 0, shared: 0, leader: 0 };
    const endMs = clock.monotonicMs() + durationMs;
    while (clock.monotonicMs() < endMs) {
      const n = this.#followers;
      const k = { all: n, shared: (n - 1) / 2, leader: 0 }[fanOut.level];
      counts[fanOut.level] += 1;
      const upload = fanOut.sent(batchBytes, batchBytes);
      const slowdown = 1 + this.jitter * this.#random.fraction();
      const linkMs = 50 * Math.max((1 + k) / this.clientLink, n - k, 1);
      await clock.pass(slowdown * (this.batchMs?.[fanOut.level] ?? linkMs));
      this.#end += batchBytes + this.othersBytes;
      fanOut.acknowledged(upload, this.#end);
      if (this.idleMs > 0) await clock.pass(this.idleMs);
    }
    const total = counts.all + counts.shared + counts.leader;
    return {
      throughput: (50 * total) / durationMs,
      all: counts.all / total,
      shared: counts.shared / total,
      leader: counts.leader / total,
    };
  }
}

const networks = [
  { followers: 2, clientLink: 100, best: 'all', limit: 1 },
  { followers: 4, clientLink: 100, best: 'all', limit: 1 },
  { followers: 2, clientLink: 1, best: 'shared', limit: 2 / 3 },
  { followers: 4, clientLink: 1, best: 'shared', limit: 0.4 },
  { followers: 2, clientLink: 0.25, best: 'leader', limit: 0.25 },
  { followers: 4, clientLink: 0.25, best: 'leader', limit: 0.25 },
] as const;

for (const { followers, clientLink, best, limit } of networks) {
  t.test(`${followers} followers and a client link of ${clientLink} lead to ${best}`, async (t) => {
    const model = new Model(followers, clientLink);
    await model.run(10_000);
    const steady = await model.run(200_000);
    t.ok(steady.throughput > 0.97 * limit, `trials cost little: ${steady.throughput}`);
    model.jitter = 0.5;
    const noisy = await model.run(200_000);
    t.ok(noisy[best] > 0.9, `noise does not move it: ${noisy[best]}`);
  });
}

t.test('a stall of the first batches misleads a client only briefly', async (t) => {
  for (const { followers, clientLink, best } of networks) {
    const model = new Model(followers, clientLink);
    model.batchMs = { all: 1500, shared: 1500, leader: 1500 };
    await model.run(3000);
    model.batchMs = undefined;
    await model.run(40_000);
    t.ok((await model.run(100_000))[best] > 0.9, `${followers} followers: ${best}`);
  }
});

t.test('a fast client returns to all uploads if the nodes have very slow links', async (t) => {
  const model = new Model(2, 100);
  model.batchMs = { all: 1000, shared: 1500, leader: 2000 };
  t.ok((await model.run(200_000)).all > 0.9);
});

t.test('the level follows a link that becomes slow, and fast again', async (t) => {
  const model = new Model(2, 100);
  await model.run(200_000);
  for (const [clientLink, best] of [
    [0.25, 'leader'],
    [100, 'all'],
  ] as const) {
    model.clientLink = clientLink;
    await model.run(pauseMsMax + 5000);
    t.ok((await model.run(60_000))[best] > 0.9, best);
  }
});

t.test('among other writers, only a gain that a slow link explains counts', async (t) => {
  const [alone, competing, slow] = [new Model(2, 100), new Model(2, 100), new Model(2, 0.1)];
  alone.batchMs = competing.batchMs = { all: 280, shared: 200, leader: 200 };
  competing.othersBytes = slow.othersBytes = 3 * batchBytes;
  t.ok((await alone.run(120_000)).shared > 0.8);
  t.ok((await competing.run(120_000)).all > 0.8);
  t.ok((await slow.run(120_000)).all < 0.1);
  alone.othersBytes = 3 * batchBytes;
  await alone.run(pauseMsMax + 5000);
  t.ok((await alone.run(60_000)).all > 0.8, 'a client returns when others appear');
});

t.test('a client that is mostly idle uploads to every follower', async (t) => {
  const model = new Model(2, 1);
  model.idleMs = 200;
  t.equal((await model.run(60_000)).all, 1);
});

t.test('the wait for a new leader does not count against a level', async (t) => {
  const model = new Model(2, 1);
  while (model.fanOut.level === 'all') await model.run(1);
  await model.run(1);
  for (let elections = 0; elections < 4; elections += 1) {
    const upload = model.fanOut.sent(batchBytes, batchBytes);
    await model.clock.pass(5000);
    model.fanOut.interrupted();
    model.fanOut.acknowledged(upload, 0);
  }
  t.equal(model.fanOut.level, 'shared');
});

class SharedFanOut extends FanOut {
  override get level(): Level {
    return 'shared';
  }
}

t.test('followers take turns, and the client sends as many copies as the leader', async (t) => {
  for (let count = 1; count <= 6; count += 1) {
    const fanOut = new SharedFanOut(new VirtualClock());
    const followers = Array.from({ length: count }, (_, index) => index);
    const bodies = 2 * count;
    const chosen = Array.from({ length: bodies }, () => fanOut.choose(followers));
    t.ok(chosen.every((each) => new Set(each).size === each.length));
    const copies = chosen.flat();
    t.equal(bodies + copies.length, count * bodies - copies.length);
    for (const follower of followers) {
      t.equal(copies.filter((each) => each === follower).length, count - 1);
    }
  }
});

/** Writes 12 MiB through a link of 1 MB/s, and returns the last batches at the leader, `n1`. */
async function writeSlowly(fake: FakeCluster, more: Partial<Environment> = {}) {
  const client = createClient({
    ...fake.environment,
    transport: new SlowLink(fake.clock, 1000).before(fake.transport),
    seeds: fake.nodes.map(({ address }) => address),
    ...more,
  });
  const writer = client.writer({ batchBytes: 256 * 1024, bytesInFlightMax: 512 * 1024 });
  const entries = Array.from({ length: 1536 }, (_, index) => String(index).padEnd(8192));
  for (const entry of entries) await fake.clock.run(writer.write(entry));
  await fake.clock.run(writer.flush());
  await fake.clock.run(client.close());
  const isComplete = entriesIn(fake).join() === entries.join();
  const { batches } = fake.node('n1');
  return { isComplete, batches, last: batches.slice(-10, -2) };
}

t.test('a client on a slow link ends up sending small batches to the leader alone', async (t) => {
  const fake = new FakeCluster(3);
  const { isComplete, batches, last } = await writeSlowly(fake);
  t.ok(isComplete, 'every entry is in the log once, in order');
  const counts = new Set(batches.map(({ stagedAt }) => stagedAt.length));
  t.same(
    [...counts].sort((one, other) => one - other),
    [0, 1, 2],
  );
  t.same(
    last.flatMap(({ stagedAt }) => stagedAt),
    [],
  );
  t.ok(last.every(({ body }) => body.length <= 64 * 1024));
  for (const id of ['n2', 'n3']) {
    t.same(
      batches.filter(({ stagedAt }) => stagedAt.includes(id)).map(({ sequence }) => sequence),
      fake.node(id).bodies.map(({ sequence }) => sequence),
      `the leader is told exactly what ${id} was sent`,
    );
  }
});

t.test('a follower in the same process always gets the body', async (t) => {
  const { last } = await writeSlowly(new FakeCluster(3), { localNode: 'n3' });
  t.same(new Set(last.map(({ stagedAt }) => stagedAt.join())), new Set(['n3']));
});

t.test('followers on loopback always get the body', async (t) => {
  const fake = new FakeCluster(3);
  for (const [index, node] of fake.nodes.entries()) node.address = `127.0.0.1:${7600 + index}`;
  const { last } = await writeSlowly(fake);
  t.same(new Set(last.map(({ stagedAt }) => stagedAt.join())), new Set(['n2,n3']));
});

t.test('the backlog is split once bodies are known to cross a link', async (t) => {
  const model = new Model(4, 100);
  t.equal(model.fanOut.batchBytesMax, Infinity);
  await model.run(10_000);
  t.equal(model.fanOut.level, 'all');
  t.equal(model.fanOut.batchBytesMax, batchBytes / 4);
});
