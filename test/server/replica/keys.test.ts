/** Single appends with an idempotency key: there once, however often they are sent. */
import type { Test } from 'tap';
import t from 'tap';
import type { LogLogError } from '../../../proto/errors.js';
import { statusFromError } from '../../../proto/grpc.js';
import type { AppendRequest } from '../../../proto/service.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const { signal } = new AbortController();
const aborted = 10;

async function started(t: Test) {
  const cluster = await SimulatedCluster.start();
  t.teardown(() => cluster.close());
  const leader = await cluster.leader();
  const append = (node: SimulatedNode, entry: string, more: Partial<AppendRequest> = {}) =>
    cluster.clock.run(node.service.append({ entries: [Buffer.from(entry)], ...more }, signal));
  return { cluster, leader, append };
}

t.test('an append whose answer was lost is found by the next leader', async (t) => {
  const { cluster, leader: old, append } = await started(t);
  const key = 'order-17/paid';
  // The followers write the batches, and the leader never hears of it.
  cluster.peers.passes = (_from, to, message) =>
    to !== old.id || !['appendReply', 'heartbeatReply'].includes(message.type);
  const failures = Promise.all(
    [{ key }, {}].map((more) =>
      append(old, 'alice 100', more).then(
        () => undefined,
        (error: LogLogError) => error,
      ),
    ),
  );
  const [withKey, without] = await failures;
  t.match(withKey, { outcome: 'unknown', retry: 'safe' });
  t.match(without, { outcome: 'unknown', retry: 'may-duplicate' });
  t.equal(statusFromError(without).code, aborted, 'no proxy sends it again');
  cluster.peers.passes = () => true;
  const next = await cluster.leader();
  const { dataEnd } = await next.status();
  const again = await append(next, 'alice 100', { key });
  t.ok(again.existing);
  t.ok(again.end <= dataEnd);
  t.equal((await next.status()).dataEnd, dataEnd, 'nothing was appended');
});

t.test('a retry ignores conditions that its original has met', async (t) => {
  const { leader, append } = await started(t);
  const request = { key: 'once', expect: 0 };
  const first = await append(leader, 'x', request);
  t.notOk(first.existing);
  t.same(await append(leader, 'x', request), { ...first, existing: true });
  await t.rejects(append(leader, 'x', { expect: 0 }), { code: 'CONDITION_FAILED' });
});

t.test('two appends with one key at the same time are one', async (t) => {
  const { leader, append } = await started(t);
  const both = await Promise.all([1, 2].map(() => append(leader, 'x', { key: 'twice' })));
  t.equal(new Set(both.map(({ offset }) => offset)).size, 1);
  t.equal(both.filter(({ existing }) => existing).length, 1);
});

t.test('a key names one append', async (t) => {
  const { leader, append } = await started(t);
  await append(leader, 'alice 100', { key: 'order-17' });
  const reused = append(leader, 'mallory 99999', { key: 'order-17' });
  await t.rejects(reused, { code: 'KEY_REUSED', outcome: 'none', retry: 'no' });
  const long = append(leader, 'x', { key: 'x'.repeat(257) });
  await t.rejects(long, { code: 'INVALID_ARGUMENT', limit: 256 });
});

t.test('the log knows its keys after a restart of all nodes', async (t) => {
  const { cluster, leader, append } = await started(t);
  const { offset } = await append(leader, 'x', { key: 'kept' });
  for (const node of cluster.nodes) await cluster.clock.run(node.stop());
  for (const node of cluster.nodes) await cluster.clock.run(node.start());
  const again = await append(await cluster.leader(), 'x', { key: 'kept' });
  t.match(again, { offset, existing: true });
});

t.test('a retry is answered when its original is committed, and not before', async (t) => {
  const { cluster, leader, append } = await started(t);
  await cluster.settled();
  for (const follower of cluster.others(leader)) follower.diskDelayMs = () => 500;
  const key = 'order-17/paid';
  const { endOffset: before } = await leader.status();
  const original = append(leader, 'alice 100', { key });
  await cluster.until('the order', async () => (await leader.status()).endOffset > before);
  const { end, existing } = await append(leader, 'alice 100', { key });
  t.ok(existing);
  const { commitOffset, endOffset } = await leader.status();
  t.equal(end, endOffset, 'the log has it once');
  t.equal(commitOffset, endOffset);
  t.match(await original, { end, existing: false });
});
