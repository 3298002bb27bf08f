/** The rules of a stream to the leader, which make every batch exact. */
import type { Test } from 'tap';
import t from 'tap';
import type { WriteHello } from '../../../proto/service.js';
import { producerBatchesMax } from '../../../proto/limits.js';
import { dataBatch, RawWriter } from '../../support/raw-streams.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

async function started(t: Test) {
  const cluster = await SimulatedCluster.start();
  t.teardown(() => cluster.close());
  const leader = await cluster.leader();
  const write = (node: SimulatedNode, hello?: Partial<WriteHello>) =>
    new RawWriter(node.service, cluster.until.bind(cluster), hello);
  return { cluster, leader, write };
}

t.test('a finished stream answers everything that is owed, and then ends', async (t) => {
  const { cluster, leader, write } = await started(t);
  const writer = write(leader);
  await writer.opened();
  for (const follower of cluster.others(leader)) follower.diskDelayMs = () => 100;
  for (const sequence of [1, 2, 3]) writer.send(dataBatch(sequence, 'owed'));
  writer.send(dataBatch(4, 'rejected', { expect: 0 }));
  writer.finish();
  t.equal(writer.closed, null);
  t.equal(await writer.ended(), undefined);
  t.equal(writer.acknowledgements.length, 3);
  t.equal(writer.rejections.get(4)?.code, 'CONDITION_FAILED');

  const silent = write(leader);
  silent.finish();
  t.equal(await silent.ended(), undefined);
  t.ok(silent.welcome, 'the welcome is owed, too');
});

t.test('answers come in the order of the batches', async (t) => {
  const { leader, write } = await started(t);
  const writer = write(leader);
  await writer.opened();
  writer.send(dataBatch(1, 'first'));
  writer.send(dataBatch(2, 'rejected for what the log says', { expect: 0 }));
  writer.send({ ...dataBatch(3, ''), body: Buffer.alloc(0) });
  t.equal(writer.rejections.size, 0, 'the last one is wrong in itself, and waits all the same');
  await writer.rejected(3);
  t.same([...writer.rejections.keys()], [2, 3]);
  t.equal(writer.acknowledgements.length, 1);
});

t.test('a batch of an unknown kind is rejected, and the next one is not', async (t) => {
  const { leader, write } = await started(t);
  const writer = write(leader);
  await writer.opened();
  writer.send(dataBatch(1, 'from the future', { kind: 'unknown' }));
  writer.send(dataBatch(2, 'data'));
  await writer.acknowledged(2);
  t.match(writer.rejections.get(1), { code: 'INVALID_ARGUMENT', outcome: 'none' });
});

t.test('a new stream of a session ends the older one, whose late batches are lost', async (t) => {
  const { leader, write } = await started(t);
  const old = write(leader);
  const epoch = await old.opened();
  const next = write(leader, { epoch });
  await next.opened();
  t.match(await old.ended(), { code: 'UNAVAILABLE', outcome: 'none' });
  const { endOffset } = await leader.status();
  old.send(dataBatch(1, 'a late copy'));
  t.equal((await leader.status()).endOffset, endOffset);
  next.send(dataBatch(1, 'the batch'));
  await next.acknowledged(1);
});

t.test('more batches without an answer than the log remembers end the stream', async (t) => {
  const { cluster, leader, write } = await started(t);
  const writer = write(leader);
  await writer.opened();
  cluster.peers.passes = () => false;
  for (let sequence = 1; sequence <= producerBatchesMax; sequence += 1) {
    writer.send(dataBatch(sequence, 'x'));
  }
  t.equal(writer.closed, null);
  writer.send(dataBatch(producerBatchesMax + 1, 'one too many'));
  t.match(await writer.ended(), { code: 'INVALID_ARGUMENT', outcome: 'unknown' });
});

t.test('a batch that is missing ends the stream', async (t) => {
  const { leader, write } = await started(t);
  const writer = write(leader);
  await writer.opened();
  writer.send(dataBatch(1, 'first'));
  const { endOffset } = await leader.status();
  writer.send(dataBatch(3, 'third'));
  t.match(await writer.ended(), { code: 'INVALID_ARGUMENT' });
  t.equal((await leader.status()).endOffset, endOffset);
});

t.test('what is in flight when the leader stops has an unknown outcome', async (t) => {
  const { cluster, leader } = await started(t);
  for (const follower of cluster.others(leader)) follower.diskDelayMs = () => 60_000;
  const { endOffset } = await leader.status();
  const { signal } = new AbortController();
  const appended = leader.service.append({ entries: [Buffer.from('perhaps')] }, signal);
  const rejected = t.rejects(appended, { code: 'SHUTTING_DOWN', outcome: 'unknown' });
  await cluster.until('the order', async () => (await leader.status()).endOffset > endOffset);
  await cluster.clock.run(leader.stop());
  await rejected;
});

t.test('only a leader accepts a writer, and all streams end with its term', async (t) => {
  const { cluster, leader, write } = await started(t);
  const [follower] = cluster.others(leader);
  const lost = await write(follower).ended();
  t.match(lost, { code: 'NOT_LEADER', outcome: 'none', retry: 'safe', leader: { id: leader.id } });
  const idle = write(leader);
  await idle.opened();
  cluster.peers.isolate(
    leader.id,
    cluster.nodes.map(({ id }) => id),
  );
  t.match(await idle.ended(), { outcome: 'none', retry: 'safe' });
});

t.test('a leader that has been replaced does not judge sessions', async (t) => {
  const { cluster, leader, write } = await started(t);
  const producer = 'billing';
  await write(leader, { producer, session: 1 }).opened();
  await cluster.settled();
  cluster.peers.isolate(
    leader.id,
    cluster.nodes.map(({ id }) => id),
  );
  const next = await cluster.leader(cluster.others(leader));
  const epoch = await write(next, { producer, session: 2 }).opened();
  // The old leader knows nothing of this epoch. To it, the session looks as if it had expired.
  const misled = write(leader, { producer, session: 2, epoch });
  t.match(await misled.ended(), { code: /^(NOT_LEADER|NO_LEADER)$/, retry: 'safe' });
});

t.test(
  'a producer with a name learns what it wrote last, before and after a restart',
  async (t) => {
    const { leader, write } = await started(t);
    const producer = 'billing';
    const first = write(leader, { producer, session: 1 });
    const epoch = await first.opened();
    t.equal(first.welcome?.last, undefined);
    first.send(dataBatch(1, 'one'));
    first.send(dataBatch(2, 'two'));
    const { proof: _proof, ...last } = await first.acknowledged(2);
    const again = write(leader, { producer, session: 1, epoch });
    t.equal(await again.opened(), epoch);
    t.same(again.welcome?.last, last);
    for (const session of [2, 3]) {
      const restarted = write(leader, { producer, session });
      t.ok((await restarted.opened()) > epoch);
      t.same(restarted.welcome?.last, last, `session ${session} has written nothing`);
    }
  },
);
