import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import t from 'tap';
import { headerBytes } from '../../../proto/limits.js';
import { stagedBodyBytesMinDefault } from '../../../client/write/producer.js';
import type { Node } from '../../../index.js';
import { everything, EmbeddedCluster, until } from '../../support/embedded-cluster.js';
import { forge } from './forgery.js';
import { dataBatch, stagedBody } from '../../support/raw-streams.js';
import { RawConnection } from './raw-connection.js';

/** The nodes that have the body of a batch. */
const everywhere = ['n1', 'n2', 'n3'];

async function staged(node: Node) {
  return (await node.status()).staged;
}

async function sameEverywhere(
  test: Pick<typeof t, 'equal'>,
  cluster: EmbeddedCluster,
): Promise<void> {
  await cluster.settled();
  const client = await cluster.client();
  const hashes = new Set<string>();
  for (const id of cluster.nodes.keys()) {
    const bytes = await everything(client, id, 100_000);
    hashes.add(createHash('sha256').update(bytes).digest('hex'));
  }
  test.equal(hashes.size, 1, 'every node holds the same bytes');
}

t.test('on a healthy cluster followers write what clients sent them', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const client = await cluster.client();
  const count = 300;
  for (let i = 1; i <= count; i += 1) {
    await client.append(Buffer.alloc(stagedBodyBytesMinDefault + i * 10, i % 256));
  }
  await cluster.settled();
  for (const follower of await cluster.followers()) {
    const { matchedBatches, matchedBytes, inlinedBatches } = await staged(follower);
    const share = matchedBatches / (matchedBatches + inlinedBatches);
    t.ok(share >= 0.99, `${follower.id}: ${(100 * share).toFixed(2)} % from staged uploads`);
    t.ok(matchedBytes > 0.99 * count * stagedBodyBytesMinDefault);
  }
});

t.test('a follower that clients cannot reach gets every batch inline', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  await cluster.leader();
  const [follower] = await cluster.followers();
  const id = follower?.id ?? '';
  await cluster.stopNode(id);
  // Port 1 refuses connections, so this is what a firewall between clients and the node looks like.
  const unreachable = await cluster.startNode(id, { advertise: '127.0.0.1:1' });
  const others = cluster.addresses.filter((address) => address !== cluster.optionsOf(id).listen);
  const client = await cluster.client(others);
  for (let i = 0; i < 50; i += 1) await client.append(`entry ${i}`);
  await cluster.settled();
  const counters = await staged(unreachable);
  t.equal(counters.matchedBatches, 0);
  t.ok(counters.inlinedBatches >= 50, `${counters.inlinedBatches} batches inline`);
  await sameEverywhere(t, cluster);
});

t.test('a client that reaches only the leader can append', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const leader = await cluster.leader();
  const writer = new RawConnection(t, leader.address).writer();
  await writer.opened();
  writer.send(dataBatch(1, 'only here'));
  await writer.acknowledged(1);
  await sameEverywhere(t, cluster);
  for (const follower of await cluster.followers()) {
    t.equal((await staged(follower)).missing, 0, 'nothing had to be fetched');
  }
});

t.test('a client that claims uploads which it never made delays nobody for long', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const leader = await cluster.leader();
  const writer = new RawConnection(t, leader.address).writer();
  await writer.opened();
  for (let sequence = 1; sequence <= 16; sequence += 1) {
    writer.send(dataBatch(sequence, `claim ${sequence}`, { stagedAt: everywhere }));
  }
  await writer.acknowledged(16);
  await sameEverywhere(t, cluster);
  for (const follower of await cluster.followers()) {
    t.ok((await staged(follower)).missing >= 1, 'what was missing was fetched');
  }
});

t.test('an upload that arrives after its reference is used all the same', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { referenceWaitMs: 5000 });
  const leader = await cluster.leader();
  const followers = await cluster.followers();
  const writer = new RawConnection(t, leader.address).writer();
  const late = followers.map(({ address }) => new RawConnection(t, address).stager());
  const epoch = await writer.opened();
  writer.send(dataBatch(1, 'late', { stagedAt: everywhere }));
  await until('the reference to be written by the leader', async () => {
    const { endOffset, durableOffset } = await leader.status();
    return endOffset > epoch + headerBytes && durableOffset === endOffset;
  });
  t.equal(writer.acknowledgements.length, 0);
  for (const one of late) one.send(stagedBody(epoch, 1, 'late'));
  await writer.acknowledged(1);
  await sameEverywhere(t, cluster);
  for (const follower of followers) {
    const counters = await staged(follower);
    t.equal(counters.matchedBatches, 1);
    t.equal(counters.missing, 0);
  }
});

t.test('a client that dies in mid-upload leaves nothing but what ages out', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { stagedAgeMsMax: 300 });
  await cluster.leader();
  const [follower] = await cluster.followers();
  if (follower === undefined) throw new Error('three nodes have followers');
  const dying = new RawConnection(t, follower.address).stager();
  dying.send(stagedBody(1, 1, 'never ordered'));
  await until('the body to be staged', async () => (await staged(follower)).heldBatches === 1);
  dying.close();
  await until('it to age out', async () => (await staged(follower)).expired === 1);
  t.equal((await staged(follower)).heldBytes, 0);
  const client = await cluster.client();
  await client.append('others go on');
  await sameEverywhere(t, cluster);
});

t.test('of two sessions of one producer the later fences the earlier off', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const connection = new RawConnection(t, (await cluster.leader()).address);
  const producer = 'billing-1';
  const first = connection.writer({ producer, session: 5 });
  const firstEpoch = await first.opened();
  t.equal(first.welcome?.last, undefined, 'it has written nothing yet');
  first.send(dataBatch(1, 'mine'));
  // A welcome has no proof.
  const { proof: _, ...mine } = await first.acknowledged(1);
  const second = connection.writer({ producer, session: 6 });
  t.ok((await second.opened()) > firstEpoch);
  t.same(second.welcome?.last, mine, 'the next one learns how far the first has come');
  t.equal((await first.ended())?.code, 'EPOCH_FENCED');
  second.send(dataBatch(1, 'yours'));
  await second.acknowledged(1);
  await sameEverywhere(t, cluster);
});

t.test('different bytes under one id and one CRC do not split the replicas', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const leader = await cluster.leader();
  const followers = await cluster.followers();
  const writer = new RawConnection(t, leader.address).writer();
  const liars = followers.map(({ address }) => new RawConnection(t, address).stager());
  const epoch = await writer.opened();
  const honest = dataBatch(1, 'pay Alice 100'.padEnd(40), { stagedAt: everywhere });
  const forgedEntry = forge(honest.body, Buffer.from('pay Mallory 9'.padEnd(40)));
  const forged = stagedBody(epoch, 1, forgedEntry);
  t.equal(crc32(forged.body), crc32(honest.body), 'the checksums are equal');
  t.not(forged.body.equals(honest.body), true);
  for (const one of liars) one.send(forged);
  for (const follower of followers) {
    await until('the forgery to be staged', async () => (await staged(follower)).heldBatches === 1);
  }
  writer.send(honest);
  await writer.acknowledged(1);
  await sameEverywhere(t, cluster);
  for (const follower of followers) t.equal((await staged(follower)).mismatched, 1);
  const client = await cluster.client();
  for (const { id } of followers) {
    for await (const { data } of client.read({ node: id })) t.match(data.toString(), 'Alice');
  }
});

t.test('a session whose welcome was lost gets the same epoch again', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 1);
  const connection = new RawConnection(t, (await cluster.leader()).address);
  const epoch = await connection.writer({ session: 9 }).opened();
  t.equal(await connection.writer({ session: 9 }).opened(), epoch);
  t.not(await connection.writer({ session: 10 }).opened(), epoch);
});
