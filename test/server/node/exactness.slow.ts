/** Retries find the original, and what a rejection says is true. */
import { crc32 } from 'node:zlib';
import type { Test } from 'tap';
import t from 'tap';
import { grpcTransportAs } from '../../../client/transport/grpc-transport.js';
import { LogLogError } from '../../../index.js';
import type { WriteBatch } from '../../../proto/service.js';
import { everything, EmbeddedCluster } from '../../support/embedded-cluster.js';
import { dataBatch } from '../../support/raw-streams.js';
import { stableElectionTimeoutMs } from '../../support/stable-leader.js';
import { forge } from './forgery.js';
import { RawConnection } from './raw-connection.js';

const stable = { electionTimeoutMs: stableElectionTimeoutMs };

/** What the leader of the moment answers to a batch sent again. */
async function retry(t: Test, cluster: EmbeddedCluster, epoch: number, batch: WriteBatch) {
  const { address } = await cluster.leader();
  const writer = new RawConnection(t, address).writer({ epoch });
  await writer.opened();
  writer.send(batch);
  return writer.acknowledged(batch.sequence);
}

t.test('a retry gets the original offset, whatever has happened since', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, stable);
  const first = await cluster.leader();
  const writer = new RawConnection(t, first.address).writer();
  const epoch = await writer.opened();
  const batch = dataBatch(1, 'once');
  writer.send(batch);
  const original = await writer.acknowledged(1);
  t.same(await retry(t, cluster, epoch, batch), original, 'on the same leader');

  const client = await cluster.client();
  const { leader } = await client.transfer();
  t.not(leader, first.id);
  t.same(await retry(t, cluster, epoch, batch), original, 'on the next leader');

  const ids = [...cluster.nodes.keys()];
  await Promise.all(ids.map((id) => cluster.stopNode(id)));
  await Promise.all(ids.map((id) => cluster.startNode(id)));
  t.same(await retry(t, cluster, epoch, batch), original, 'after a restart of all nodes');

  await cluster.settled();
  for (const id of ids) {
    const text = (await everything(client, id, 1000)).toString('latin1');
    t.equal(text.split('once').length - 1, 1, `${id} has it once`);
  }
});

t.test('other bytes with the checksum of the first are no retry', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1, stable);
  const connection = new RawConnection(t, (await cluster.leader()).address);
  const writer = connection.writer();
  const epoch = await writer.opened();
  const honest = dataBatch(1, 'pay Alice 100'.padEnd(40));
  writer.send(honest);
  await writer.acknowledged(1);
  const forged = dataBatch(1, forge(honest.body, Buffer.from('pay Mallory 9'.padEnd(40))));
  t.equal(crc32(forged.body), crc32(honest.body));
  const liar = connection.writer({ epoch });
  await liar.opened();
  liar.send(forged);
  t.equal((await liar.rejected(1)).code, 'SEQUENCE_REUSED');
});

t.test('a session that was fenced off stays so on every later leader', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, stable);
  const before = new RawConnection(t, (await cluster.leader()).address);
  const producer = 'billing';
  const old = before.writer({ producer, session: 1 });
  const epoch = await old.opened();
  await before.writer({ producer, session: 2 }).opened();
  t.equal((await old.ended())?.code, 'EPOCH_FENCED');
  const client = await cluster.client();
  await client.transfer();
  const after = new RawConnection(t, (await cluster.leader()).address);
  const late = after.writer({ producer, session: 1, epoch });
  const refusal = await late.ended();
  t.same([refusal?.code, refusal?.retry], ['EPOCH_FENCED', 'no']);
});

t.test('a leader that no quorum confirms rejects nothing for the sake of its state', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, stable);
  const client = await cluster.client();
  await client.append('something');
  const leader = await cluster.leader();
  const connection = grpcTransportAs({}).open(leader.address);
  t.teardown(() => connection.close());
  const append = () =>
    connection.service
      .append({ entries: [Buffer.from('conflict')], expect: 0 }, new AbortController().signal)
      .catch((error: unknown) => error);
  const confirmed = await append();
  t.ok(confirmed instanceof LogLogError && confirmed.code === 'CONDITION_FAILED');

  const followers = await cluster.followers();
  await Promise.all(followers.map(({ id }) => cluster.stopNode(id)));
  // On a slow host, stopping the followers can take an election timeout.
  t.ok((await leader.status()).role === 'leader', 'it does not know yet that it is alone');
  const alone = await append();
  const isUndecided = alone instanceof LogLogError && alone.code !== 'CONDITION_FAILED';
  t.equal(isUndecided, true, 'it neither stores nor rejects the entry', { alone });
  if (alone instanceof LogLogError) t.match(alone.code, /^(NOT_LEADER|NO_LEADER)$/);
});
