import t from 'tap';
import type { LogLogError } from '../../../proto/errors.js';
import { bodyBytesMax } from '../../../proto/limits.js';
import type { Page } from '../../../proto/service.js';
import { creditsMax } from '../../../server/replica/read/readers.js';
import { dataBatch, RawStager, RawWriter, stagedBody } from '../../support/raw-streams.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const mebibyte = 2 ** 20;
const stagingBytesMax = bodyBytesMax + mebibyte;
const entry = Buffer.alloc(mebibyte, 7);

/** A cluster that stages little, and a follower in it. */
async function started(node = {}) {
  const cluster = await SimulatedCluster.start({
    node: { stagingBytesMax, stagingClientBytesMax: stagingBytesMax, ...node },
  });
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  return { cluster, leader, follower };
}

t.test('a full pool pauses its clients until references make room', async (t) => {
  const { cluster, leader, follower } = await started();
  const until = cluster.until.bind(cluster);
  const toLeader = new RawWriter(leader.service, until);
  const epoch = await toLeader.opened();
  await cluster.settled();
  const toFollower = new RawStager(follower.service, until);
  const sent = toFollower.sendUntilFull((sequence) => stagedBody(epoch, sequence, entry));
  const { heldBytes } = (await follower.status()).staged;
  t.ok(heldBytes <= stagingBytesMax && heldBytes > stagingBytesMax - 2 * mebibyte);
  await cluster.clock.pass(50);
  t.equal(toFollower.drains, 0);
  const stagedAt = [follower.id];
  for (let sequence = 1; sequence <= sent; sequence += 1) {
    toLeader.send(dataBatch(sequence, entry, { stagedAt }));
    await toLeader.acknowledged(sequence);
  }
  t.equal(toFollower.drains, 1);
  await cluster.settled();
  const counters = (await follower.status()).staged;
  t.match(counters, { matchedBatches: sent, inlinedBatches: 0, heldBytes: 0 });
  await cluster.close();
});

t.test('a full pool has room again when bodies without a reference expire', async (t) => {
  const { cluster, follower } = await started({ stagedAgeMsMax: 3000 });
  const upload = new RawStager(follower.service, cluster.until.bind(cluster));
  const sent = upload.sendUntilFull((sequence) => stagedBody(1, sequence, entry));
  await cluster.clock.pass(2500);
  t.equal(upload.drains, 0);
  await cluster.clock.pass(2000);
  t.equal(upload.drains, 1);
  t.match((await follower.status()).staged, { heldBatches: 1, expired: sent - 1 });
  await cluster.close();
});

t.test('the stream of a client that ignores the request to wait is closed', async (t) => {
  const { cluster, follower } = await started();
  const upload = new RawStager(follower.service, cluster.until.bind(cluster));
  const sent = upload.sendUntilFull((sequence) => stagedBody(1, sequence, entry));
  upload.send(stagedBody(1, sent + 1, entry));
  t.equal(upload.closed?.error?.code, 'RESOURCE_EXHAUSTED');
  await cluster.close();
});

t.test('a tail gets one page for each credit', async (t) => {
  const cluster = await SimulatedCluster.start();
  const client = cluster.client();
  const leader = await cluster.leader();
  const pages: Page[] = [];
  let closed: LogLogError | undefined;
  const tail = leader.service.tail(
    { offset: 0, limit: 1 },
    { onPage: (page) => pages.push(page), onClose: (error) => (closed = error) },
  );
  for (let i = 0; i < 10; i += 1) await cluster.clock.run(client.append(`entry ${i}`));
  t.equal(pages.length, 0);
  tail.credit(3);
  await cluster.clock.pass(10);
  t.equal(pages.length, 3);
  tail.credit(100);
  await cluster.clock.pass(10);
  const read = pages.length;
  const { commitOffset } = await leader.status();
  t.equal(pages.at(-1)?.next, commitOffset);
  for (const [index, { offset }] of pages.entries()) {
    t.equal(offset, index === 0 ? 0 : pages[index - 1]?.next, 'pages follow each other');
  }
  await cluster.clock.run(client.append('one more'));
  t.equal(pages.length, read + 1, 'what comes is sent as it comes');
  tail.credit(creditsMax);
  t.equal(closed?.code, 'INVALID_ARGUMENT');

  let isDone = false;
  const finished = leader.service.tail(
    { offset: 0, limit: 0 },
    { onPage: (page) => pages.push(page), onClose: (error) => (isDone = error === undefined) },
  );
  finished.credit(5);
  finished.finish();
  const last = pages.at(-1);
  t.equal(last?.next, (await leader.status()).commitOffset, 'one page of 1 MiB has it all');
  t.ok(isDone, 'and it does not wait for more');
  await cluster.clock.run(client.close());
  await cluster.close();
});
