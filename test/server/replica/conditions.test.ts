/** Conditional appends and retries: what decides them, and what an answer may say. */
import type { Test } from 'tap';
import t from 'tap';
import { headerBytes } from '../../../proto/limits.js';
import type { WriteBatch } from '../../../proto/service.js';
import { dataBatch, RawWriter } from '../../support/raw-streams.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const { signal } = new AbortController();

/** A cluster with an entry in it, and an open stream to its leader. */
async function started(t: Test) {
  const cluster = await SimulatedCluster.start();
  const leader = await cluster.leader();
  const append = async (entry: string) =>
    cluster.clock.run(leader.service.append({ entries: [Buffer.from(entry)] }, signal));
  const { end } = await append('first');
  const open = async () => {
    const writer = new RawWriter(leader.service, (...wait) => cluster.until(...wait));
    return { writer, epoch: await writer.opened() };
  };
  const { writer, epoch } = await open();
  /** Sends a batch again as a client does that has not heard the answer: on a new stream. */
  const retry = async (batch: WriteBatch) => {
    const again = await open();
    again.writer.send(batch);
    return again.writer;
  };
  let sequence = 0;
  /** Another client's. */
  const fence = async (token: string) => {
    const other = new RawWriter(leader.service, (...wait) => cluster.until(...wait), {
      session: 77,
    });
    await other.opened();
    sequence += 1;
    other.send(dataBatch(sequence, token, { kind: 'fence' }));
    await other.acknowledged(sequence);
    other.close();
  };
  t.teardown(() => cluster.close());
  return { cluster, leader, append, writer, epoch, end, retry, fence };
}

t.test('a retry succeeds although its own append has moved the expected end', async (t) => {
  const { append, writer, end, retry } = await started(t);
  const batch = dataBatch(1, 'expected', { expect: end });
  writer.send(batch);
  const original = await writer.acknowledged(1);
  await append('after it');
  const again = await retry(batch);
  t.same(await again.acknowledged(1), original);
  t.equal(again.rejections.size, 0);
});

t.test('a retry that comes while its original is in flight waits for it', async (t) => {
  const { cluster, leader, writer, epoch } = await started(t);
  for (const follower of cluster.others(leader)) follower.diskDelayMs = () => 300;
  writer.send(dataBatch(1, 'slow'));
  const again = new RawWriter(leader.service, (...wait) => cluster.until(...wait), { epoch });
  await again.opened();
  again.send(dataBatch(1, 'slow'));
  t.same(again.acknowledgements, []);
  t.equal((await again.acknowledged(1)).offset, epoch + headerBytes);
  t.equal((await leader.status()).dataEnd, (await again.acknowledged(1)).end, 'it is there once');
});

t.test('a retry succeeds although the fencing token has changed since', async (t) => {
  const { writer, retry, fence } = await started(t);
  await fence('mine');
  const batch = dataBatch(1, 'mine', { token: Buffer.from('mine') });
  writer.send(batch);
  const original = await writer.acknowledged(1);
  await fence('theirs');
  t.same(await (await retry(batch)).acknowledged(1), original);
});

t.test('an append with a token succeeds only while that token is in force', async (t) => {
  const { writer, fence } = await started(t);
  const token = Buffer.from('mine');
  writer.send(dataBatch(1, 'too early', { token }));
  t.match(await writer.rejected(1), { code: 'TOKEN_MISMATCH', outcome: 'none' });
  await fence('mine');
  writer.send(dataBatch(2, 'in force', { token }));
  await writer.acknowledged(2);
  await fence('theirs');
  writer.send(dataBatch(3, 'too late', { token }));
  t.match(await writer.rejected(3), { code: 'TOKEN_MISMATCH', outcome: 'none' });
});

t.test('an expected end holds while no entries lie after it', async (t) => {
  const { leader, writer, end } = await started(t);
  const { endOffset } = await leader.status();
  t.ok(endOffset > end, 'batches without entries came after the data');
  writer.send(dataBatch(1, 'too late', { expect: 0 }));
  t.match(await writer.rejected(1), { code: 'CONDITION_FAILED', end, outcome: 'none' });
  writer.send(dataBatch(2, 'after the log', { expect: endOffset + 1 }));
  t.match(await writer.rejected(2), { code: 'CONDITION_AHEAD', end: endOffset, outcome: 'none' });
  writer.send(dataBatch(3, 'at the end of the log', { expect: endOffset }));
  const third = await writer.acknowledged(3);
  writer.send(dataBatch(4, 'at the end of the data', { expect: third.end }));
  await writer.acknowledged(4);
});

t.test('no append is rejected because of a batch that is not committed', async (t) => {
  const { cluster, leader, writer } = await started(t);
  for (const follower of cluster.others(leader)) follower.diskDelayMs = () => 300;
  writer.send(dataBatch(1, 'slow'));
  writer.send(dataBatch(2, 'rejected', { expect: 0 }));
  await cluster.clock.pass(200);
  t.same([writer.acknowledgements.length, writer.rejections.size], [0, 0]);
  t.match(await writer.rejected(2), { code: 'CONDITION_FAILED' });
  t.equal(writer.acknowledgements.length, 1, 'what it rests on is acknowledged before');
});

t.test('a rejection whose answer got lost is the same when the batch comes again', async (t) => {
  const { leader, writer, retry, fence } = await started(t);
  const token = Buffer.from('later');
  const good = dataBatch(4, 'good');
  // Ahead of the log when the batch comes first, and no more when it comes again.
  const expect = (await leader.status()).endOffset + headerBytes + good.body.length;
  const batches = [
    dataBatch(1, 'too late', { expect: 0 }),
    dataBatch(2, 'too early', { token }),
    dataBatch(3, 'ahead', { expect }),
    good,
  ];
  for (const batch of batches) writer.send(batch);
  const { offset, end } = await writer.acknowledged(4);
  t.equal(end, expect);
  await fence('later');
  const again = await retry(batches[0] as WriteBatch);
  for (const batch of batches.slice(1)) again.send(batch);
  t.equal((await again.acknowledged(4)).offset, offset);
  for (const sequence of [1, 2, 3]) {
    const { code, outcome } = await writer.rejected(sequence);
    t.match(await again.rejected(sequence), { code, outcome }, `batch ${sequence}`);
  }
});
