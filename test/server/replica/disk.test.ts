import t from 'tap';
import { LogLogError } from '../../../proto/errors.js';
import { pendingBytesMax } from '../../../server/replica/write/orderer.js';
import { dataBatch, RawWriter } from '../../support/raw-streams.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const { signal } = new AbortController();
const segmentBytesMax = 64 * 1024;

/** Each of them needs a segment of its own, so a full disk has no place for the next. */
function largeEntry(fill = 0): Buffer {
  return Buffer.alloc(segmentBytesMax, fill);
}

async function started() {
  const cluster = await SimulatedCluster.start();
  const leader = await cluster.leader();
  const client = cluster.client();
  await cluster.clock.run(client.append('first'));
  await cluster.settled();
  return { cluster, leader, client };
}

async function agree(test: Pick<typeof t, 'equal'>, cluster: SimulatedCluster): Promise<void> {
  const chains = (await cluster.settled()).map(({ chain }) => chain);
  test.equal(new Set(chains).size, 1, 'all nodes have the same log');
}

t.test('a follower with a full disk delays nobody, and catches up when it has room', async (t) => {
  const { cluster, leader, client } = await started();
  const [follower] = cluster.others(leader);
  follower.disk.full = true;
  for (let i = 0; i < 5; i += 1) await cluster.clock.run(client.append(largeEntry(i)));
  t.ok((await follower.status()).durableOffset < (await leader.status()).durableOffset);
  const { service } = follower;
  const page = await cluster.clock.run(service.read({ offset: 0, limit: 1, waitMs: 0 }, signal));
  t.ok(page.batches.length > 0, 'it still serves');
  follower.disk.full = false;
  await agree(t, cluster);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a follower serves only what its own disk has synced', async (t) => {
  const { cluster, leader, client } = await started();
  const [follower] = cluster.others(leader);
  follower.diskDelayMs = () => 300;
  const { offset } = await cluster.clock.run(client.append('second'));
  await cluster.clock.pass(100);
  const { commitOffset, durableOffset } = await follower.status();
  t.ok(commitOffset > offset && durableOffset <= offset, 'it knows that the others have it');
  const read = (waitMs: number) =>
    cluster.clock.run(follower.service.read({ offset: durableOffset, limit: 1, waitMs }, signal));
  t.equal((await read(0)).batches.length, 0);
  const beforeMs = cluster.clock.monotonicMs();
  t.ok((await read(60_000)).batches.length > 0);
  t.ok(cluster.clock.monotonicMs() - beforeMs < 1000, 'it waits no longer than it has to');
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a leader whose disk is slower than the others makes appends wait', async (t) => {
  const { cluster, leader, client } = await started();
  const writer = new RawWriter(leader.service, cluster.until.bind(cluster));
  await writer.opened();
  leader.diskDelayMs = () => 10;
  const entry = Buffer.alloc(2 ** 21);
  const sent = writer.sendUntilFull((sequence) => dataBatch(sequence, entry));
  const { end } = await writer.acknowledged(sent);
  t.equal(writer.drains, 0, 'a quorum has all of it, and the leader’s disk has not');
  t.ok(end - (await leader.status()).durableOffset > pendingBytesMax - 2 * entry.length);
  await cluster.until('the stream to go on', () => writer.drains > 0);
  const { role, durableOffset } = await leader.status();
  t.equal(role, 'leader');
  t.ok(end - durableOffset < pendingBytesMax);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('status does not name a leader that has stepped down', async (t) => {
  const { cluster, leader, client } = await started();
  const { term } = await leader.status();
  leader.diskDelayMs = () => 3000;
  await cluster.clock.run(client.append('synced by the followers only'));
  while ((await leader.status()).role === 'leader') await cluster.clock.pass(10);
  const { nodes, ...status } = await cluster.clock.run(client.status());
  const named = nodes.filter((node) => node.reachable && node.leader.leader?.id === leader.id);
  t.equal(named.length, 2, 'the followers have not noticed yet');
  t.match(status, { leader: null, term });
  leader.diskDelayMs = () => 0;
  await agree(t, cluster);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a leader with a full disk rejects appends until it has room', async (t) => {
  const { cluster, leader, client } = await started();
  leader.disk.full = true;
  const writer = new RawWriter(leader.service, cluster.until.bind(cluster));
  await writer.opened();
  // The segment has no room for it, and the disk has none for another.
  writer.send(dataBatch(1, largeEntry()));
  await cluster.clock.pass(20);
  writer.send(dataBatch(2, 'rejected'));
  t.match(writer.closed?.error, { code: 'RESOURCE_EXHAUSTED', outcome: 'unknown', retry: 'safe' });
  const late = client.append('too late', { timeoutMs: 50 }).catch((error: unknown) => error);
  t.match(await cluster.clock.run(late), { code: 'DEADLINE', message: /RESOURCE_EXHAUSTED/ });
  const appending = client.append('in the end');
  await cluster.clock.pass(100);
  leader.disk.full = false;
  await cluster.clock.run(appending);
  t.equal(leader.failure, null);
  await agree(t, cluster);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a leader with a full disk is replaced by a node that has room', async (t) => {
  const { cluster, leader, client } = await started();
  leader.disk.full = true;
  for (let i = 0; i < 5; i += 1) await cluster.clock.run(client.append(largeEntry(i)));
  t.not((await cluster.leader()).id, leader.id);
  t.equal(leader.failure, null);
  leader.disk.full = false;
  await agree(t, cluster);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test(
  'when all disks are full, nothing is lost, and appends go on when there is room',
  async (t) => {
    const { cluster, client } = await started();
    for (const node of cluster.nodes) node.disk.full = true;
    const appends = [1, 2, 3].map((i) => client.append(largeEntry(i), { timeoutMs: 60_000 }));
    let answered = 0;
    for (const append of appends) void append.then(() => (answered += 1));
    await cluster.clock.pass(15_000);
    t.equal(answered, 0);
    const statuses = await Promise.all(cluster.nodes.map((node) => node.status()));
    t.ok(statuses.some(({ stalled }) => /ENOSPC/.test(stalled ?? '')));
    const late = client.append('more', { timeoutMs: 1000 });
    const message = /cluster has no leader; n1: .*ENOSPC; n2: .*ENOSPC; n3: .*ENOSPC/;
    await t.rejects(cluster.clock.run(late), { code: 'DEADLINE', message });
    const end = client.end({ timeoutMs: 1000 });
    await t.rejects(cluster.clock.run(end), { code: 'DEADLINE', message });
    for (const node of cluster.nodes) {
      t.equal(node.failure, null);
      node.disk.full = false;
    }
    const ends = (await cluster.clock.run(Promise.all(appends))).map(({ end }) => end);
    t.same(
      ends,
      ends.toSorted((a, b) => a - b),
    );
    await agree(t, cluster);
    await cluster.clock.run(client.close());
    await cluster.close();
  },
);

/** A node that finds its disk so at the n-th write of its start; what an append is told then. */
async function startedWith(code: string, nth: number): Promise<string> {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const node = await cluster.leader();
  // Nothing more fits into its block, which is durable: the next batch needs another one.
  await cluster.clock.run(node.service.append({ entries: [Buffer.alloc(3500)] }, signal));
  node.crash();
  node.disk.failWrite(nth, code);
  try {
    await cluster.clock.run(node.start());
    await cluster.clock.pass(500);
    if (node.failure !== null) return `stopped with ${node.failure.code}`;
    await cluster.clock.run(node.service.append({ entries: [Buffer.from('second')] }, signal));
    return 'appended';
  } catch (error) {
    if (error instanceof LogLogError) return error.code;
    throw error;
  } finally {
    await cluster.close();
  }
}

/** Before: the identity, term and vote, the truncation record, the end of the segment. */
const writeOfPattern = 5;

t.test('a node whose disk fails during the start stops', async (t) => {
  for (let nth = 1; nth < writeOfPattern; nth += 1) {
    t.equal(await startedWith('EIO', nth), 'DISK_FAILED');
  }
  t.equal(await startedWith('EIO', writeOfPattern), 'stopped with DISK_FAILED');
});

t.test('a node that starts on a full disk serves reads', async (t) => {
  t.equal(await startedWith('ENOSPC', writeOfPattern), 'RESOURCE_EXHAUSTED');
});

t.test('a start waits if an overwrite finds the disk full', async (t) => {
  for (let nth = 1; nth < writeOfPattern; nth += 1) {
    t.equal(await startedWith('ENOSPC', nth), 'appended');
  }
});

t.test('a truncation on a full disk waits for room', async (t) => {
  const { cluster, leader } = await started();
  const others = cluster.others(leader);
  cluster.peers.isolate(
    leader.id,
    cluster.nodes.map(({ id }) => id),
  );
  for (const fill of [1, 2, 3]) {
    leader.service.append({ entries: [largeEntry(fill)] }, signal).catch(() => undefined);
  }
  await cluster.clock.pass(50);
  t.ok((await leader.status()).durableOffset > 3 * segmentBytesMax, 'three more segments');
  leader.disk.full = true;
  const next = await cluster.leader(others);
  await cluster.clock.run(next.service.append({ entries: [Buffer.from('instead')] }, signal));
  cluster.peers.heal();
  await cluster.clock.pass(500);
  t.equal(leader.failure, null);
  leader.disk.full = false;
  await agree(t, cluster);
  await cluster.close();
});

t.test('a leader that cannot write stops, and no acknowledged entry is lost', async (t) => {
  const { cluster, leader, client } = await started();
  const others = cluster.others(leader);
  const writer = new RawWriter(leader.service, cluster.until.bind(cluster));
  await writer.opened();
  leader.disk.failWrite(1, 'EIO');
  writer.send(dataBatch(1, 'fails here'));
  await cluster.clock.pass(0);
  // More of them come before anybody has noticed.
  writer.send(dataBatch(2, 'behind it'));
  await cluster.until('the node to stop', () => leader.failure !== null);
  t.equal(leader.failure?.code, 'DISK_FAILED');
  t.equal(writer.closed?.error?.code, 'UNAVAILABLE');
  leader.crash();
  const next = await cluster.leader(others);
  t.not(next, leader);
  const { end } = await cluster.clock.run(client.append('elsewhere'));
  await cluster.clock.run(leader.start());
  await agree(t, cluster);
  t.equal((await leader.status()).dataEnd, end);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('an append at the moment of a disk failure does not crash the process', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1 });
  const node = await cluster.leader();
  const writer = new RawWriter(node.service, cluster.until.bind(cluster));
  await writer.opened();
  const release = node.disk.stallWrites();
  node.disk.failWrite(2, 'EIO');
  writer.send(dataBatch(1, 'is being written'));
  await cluster.clock.pass(1);
  writer.send(dataBatch(2, 'waits for that, and fails'));
  await cluster.clock.pass(1);
  release();
  // Ordered, and not yet given to the log when the failure comes.
  writer.send(dataBatch(3, 'behind them'));
  await cluster.until('the node to stop', () => node.failure !== null);
  t.equal(node.failure?.code, 'DISK_FAILED');
  t.equal(writer.acknowledgements.length, 1, 'the first was written');
  t.equal(writer.closed?.error?.outcome, 'unknown');
  await cluster.close();
});

t.test('a leader whose disk hangs steps down, and returns as a follower', async (t) => {
  const { cluster, leader, client } = await started();
  const release = leader.disk.stallWrites();
  const { end } = await cluster.clock.run(client.append('written by the others'));
  const next = await cluster.leader(cluster.others(leader));
  t.ok((await next.status()).commitOffset >= end);
  t.equal((await leader.status()).role, 'follower');
  release();
  await agree(t, cluster);
  t.equal(leader.failure, null);
  await cluster.clock.run(client.close());
  await cluster.close();
});
