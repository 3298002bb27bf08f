import t from 'tap';
import { LogLogError } from '../../../proto/errors.js';
import { headerBytes } from '../../../proto/limits.js';
import { pendingBytesMax } from '../../../server/replica/write/orderer.js';
import { defaults } from '../../../server/settings/options.js';
import { dataBatch, RawWriter } from '../../support/raw-streams.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const { signal } = new AbortController();

const large = Buffer.alloc(4 * 2 ** 20);

function writerAt(cluster: SimulatedCluster, node: SimulatedNode, epoch = 0): RawWriter {
  return new RawWriter(node.service, cluster.until.bind(cluster), { epoch });
}

/** A cluster that has settled, and a session opened at its leader. */
async function started() {
  const cluster = await SimulatedCluster.start();
  const leader = await cluster.leader();
  const writer = writerAt(cluster, leader);
  const epoch = await writer.opened();
  await cluster.settled();
  return { cluster, leader, writer, epoch };
}

/** The leader is cut off, and then orders a batch that nobody else hears of. */
function orderAlone(cluster: SimulatedCluster, leader: SimulatedNode, writer: RawWriter): void {
  cluster.peers.isolate(
    leader.id,
    cluster.nodes.map(({ id }) => id),
  );
  writer.send(dataBatch(1, 'mine'));
}

async function codeOf(outcome: Promise<unknown>): Promise<string> {
  try {
    await outcome;
    return 'none';
  } catch (error) {
    if (error instanceof LogLogError) return `${error.code} ${error.outcome}`;
    throw error;
  }
}

t.test(
  'an append to a deposed leader has an unknown outcome, and a retry adds it exactly once',
  async (t) => {
    const { cluster, leader: old, writer, epoch } = await started();
    const others = cluster.others(old);
    orderAlone(cluster, old, writer);
    await cluster.clock.pass(20);
    const { endOffset, commitOffset } = await old.status();
    t.ok(endOffset > commitOffset, 'it is in the log of the old leader');
    const error = await writer.ended();
    t.match(error, { outcome: 'unknown', retry: 'safe' });
    t.not(error?.leader?.id, old.id, 'it sends nobody back to itself');
    const next = await cluster.leader(others);
    await cluster.clock.run(next.service.append({ entries: [Buffer.from('between')] }, signal));
    cluster.peers.heal();
    await cluster.settled();
    const again = writerAt(cluster, next, epoch);
    await again.opened();
    again.send(dataBatch(1, 'mine'));
    const { offset, end } = await again.acknowledged(1);
    t.ok(offset > commitOffset);
    const statuses = await cluster.settled();
    for (const { dataEnd, commitOffset: committed } of statuses) {
      t.equal(dataEnd, end, 'nothing came behind it');
      t.equal(committed, end);
    }
    await cluster.close();
  },
);

t.test('a truncation also removes the producers of the truncated batches', async (t) => {
  const { cluster, leader: old, writer, epoch } = await started();
  const others = cluster.others(old);
  orderAlone(cluster, old, writer);
  await writer.ended();
  const next = await cluster.leader(others);
  const between = { entries: [Buffer.from('between')] };
  const { end } = await cluster.clock.run(next.service.append(between, signal));
  cluster.peers.heal();
  await cluster.settled();
  await cluster.clock.run(next.service.transfer({ to: old.id }, signal));
  const again = writerAt(cluster, await cluster.leader([old]), epoch);
  await again.opened();
  again.send(dataBatch(1, 'mine'));
  t.ok((await again.acknowledged(1)).offset >= end, 'the retry is ordered, behind what came');
  await cluster.close();
});

t.test('a retry to the next leader does not add an entry twice', async (t) => {
  const { cluster, leader: old, writer, epoch } = await started();
  // The followers write the batch, and the leader never hears of it.
  cluster.peers.passes = (_from, to, message) =>
    to !== old.id || !['appendReply', 'heartbeatReply'].includes(message.type);
  writer.send(dataBatch(1, 'mine'));
  t.equal((await writer.ended())?.outcome, 'unknown');
  cluster.peers.passes = () => true;
  const next = await cluster.leader();
  const again = writerAt(cluster, next, epoch);
  await again.opened();
  again.send(dataBatch(1, 'mine'));
  const { offset, end } = await again.acknowledged(1);
  t.equal(offset, epoch + headerBytes, 'the first place it had');
  for (const { dataEnd } of await cluster.settled()) t.equal(dataEnd, end);
  await cluster.close();
});

t.test('appends that wait for room are rejected when the leader is deposed', async (t) => {
  const { cluster, leader: old, writer } = await started();
  cluster.peers.isolate(
    old.id,
    cluster.nodes.map(({ id }) => id),
  );
  const sent = writer.sendUntilFull((sequence) => dataBatch(sequence, large));
  t.ok(sent * large.length > pendingBytesMax - large.length);
  const waiting = codeOf(old.service.append({ entries: [Buffer.from('waits')] }, signal));
  let isOver = false;
  void waiting.then(() => (isOver = true));
  await cluster.clock.pass(50);
  t.notOk(isOver, 'there is no room');
  await cluster.until('the append to end', () => isOver);
  t.equal(await waiting, 'NO_LEADER none');
  t.equal((await writer.ended())?.outcome, 'unknown');
  await cluster.close();
});

t.test(
  'appends that wait for a quorum or for room are rejected when the leader stops',
  async (t) => {
    const { cluster, leader, writer } = await started();
    cluster.peers.passes = (_from, to) => to !== leader.id;
    writer.sendUntilFull((sequence) => dataBatch(sequence, large));
    const waiting = codeOf(leader.service.append({ entries: [Buffer.from('x')] }, signal));
    await cluster.clock.run(leader.stop());
    t.match(await cluster.clock.run(waiting), /^(SHUTTING_DOWN|NO_LEADER) none$/);
    t.equal(writer.closed?.error?.outcome, 'unknown');
    await cluster.close();
  },
);

t.test('an append in the turn in which the node stops never reaches the log', async (t) => {
  const cluster = await SimulatedCluster.start({ size: 1, diskDelayMs: () => 1 });
  const node = await cluster.leader();
  const writer = writerAt(cluster, node);
  await writer.opened();
  writer.send(dataBatch(1, 'too late'));
  await cluster.clock.run(node.stop());
  t.equal(writer.closed?.error?.outcome, 'unknown');
  await cluster.clock.run(node.start());
  const { dataEnd } = await (await cluster.leader()).status();
  t.equal(dataEnd, 0);
  await cluster.close();
});

t.test('all readers get an error when their node stops', async (t) => {
  const cluster = await SimulatedCluster.start();
  const [follower] = cluster.others(await cluster.leader());
  await cluster.settled();
  const { service } = follower;
  const { commitOffset } = await follower.status();
  const reading = codeOf(service.read({ offset: commitOffset, limit: 1, waitMs: 60_000 }, signal));
  let tailEnd: LogLogError | undefined;
  service
    .tail({ offset: 0, limit: 1 }, { onPage: () => undefined, onClose: (e) => (tailEnd = e) })
    .credit(1);
  cluster.peers.passes = (from) => from !== follower.id;
  const asking = codeOf(service.end({ linearizable: true }, signal));
  await cluster.clock.run(follower.stop());
  t.equal(await cluster.clock.run(reading), 'SHUTTING_DOWN none');
  t.equal(await cluster.clock.run(asking), 'SHUTTING_DOWN none');
  t.equal(tailEnd?.code, 'SHUTTING_DOWN');
  await cluster.close();
});

t.test('waiting reads return when the leader changes', async (t) => {
  const cluster = await SimulatedCluster.start();
  const leader = await cluster.leader();
  const [follower] = cluster.others(leader);
  await cluster.settled();
  const { commitOffset } = await follower.status();
  const request = { offset: commitOffset, limit: 1000, waitMs: 50_000 };
  const before = cluster.clock.monotonicMs();
  const reading = follower.service.read(request, signal);
  leader.crash();
  const page = await cluster.clock.run(reading);
  t.equal(page.offset, commitOffset);
  t.ok(cluster.clock.monotonicMs() - before < 10_000);
  await cluster.close();
});

t.test('a follower that is far behind catches up from the disk of the leader', async (t) => {
  const cluster = await SimulatedCluster.start({ node: { recentBytesMax: 2 ** 20 } });
  const leader = await cluster.leader();
  const [behind, other] = cluster.others(leader);
  await cluster.settled();
  behind.crash();
  const client = cluster.client();
  const writer = client.writer({ batchBytes: 10_000 });
  const write = async () => {
    for (let i = 0; i < 1500; i += 1) await writer.write(Buffer.alloc(2000, i % 256));
    await writer.flush();
  };
  await cluster.clock.run(write());
  // Who leads now has none of it in memory.
  for (const node of [leader, other]) await cluster.clock.run(node.stop());
  for (const node of [leader, other]) await cluster.clock.run(node.start());
  await cluster.clock.run(behind.start());
  const statuses = await cluster.settled();
  t.equal(new Set(statuses.map(({ chain }) => chain)).size, 1);
  t.ok((await behind.status()).commitOffset > 2_900_000);
  await cluster.clock.run(client.close());
  await cluster.close();
});

t.test('a leader that stops hands over without an election timeout', async (t) => {
  const cluster = await SimulatedCluster.start();
  const leader = await cluster.leader();
  await cluster.settled();
  const before = cluster.clock.monotonicMs();
  await cluster.clock.run(leader.stop());
  const next = await cluster.leader(cluster.others(leader));
  t.not(next, leader);
  t.ok(cluster.clock.monotonicMs() - before < 100);
  await cluster.close();
});

t.test(
  'a killed leader is replaced without an election timeout, a silent one after it',
  async (t) => {
    const cluster = await SimulatedCluster.start();
    const replace = async (end: 'kill' | 'crash') => {
      const leader = await cluster.leader();
      const { term } = await leader.status();
      await cluster.settled();
      const before = cluster.clock.monotonicMs();
      leader[end]();
      const next = await cluster.leader(cluster.others(leader));
      const waitedMs = cluster.clock.monotonicMs() - before;
      t.equal((await next.status()).term, term + 1, 'in one election');
      await cluster.clock.run(leader.start());
      return waitedMs;
    };
    t.ok((await replace('kill')) < defaults.electionTimeoutMs / 2);
    t.ok((await replace('crash')) >= defaults.electionTimeoutMs, 'it may still be there');
    await cluster.close();
  },
);

t.test('every node knows the leader and the addresses of all nodes', async (t) => {
  const cluster = await SimulatedCluster.start();
  const nodes = cluster.nodes.map(({ id, address }) => ({ id, votes: true, address }));
  const leader = await cluster.leader();
  for (const status of await cluster.settled()) {
    t.same(status.nodes, nodes);
    t.same(status.leader.leader, { id: leader.id, address: leader.address });
  }
  const [follower] = cluster.others(leader);
  const append = follower.service.append({ entries: [Buffer.from('x')] }, signal);
  await t.rejects(cluster.clock.run(append), {
    code: 'NOT_LEADER',
    leader: { id: leader.id, address: leader.address },
  });
  await cluster.close();
});

/** How long a vote takes to be on disk: longer than it takes to start and to be linked again. */
const saveMs = 2000;

t.test('a vote that was delayed by the disk does not reach a restarted candidate', async (t) => {
  const cluster = await SimulatedCluster.start();
  const leader = await cluster.leader();
  const voters = cluster.others(leader);
  let candidate: SimulatedNode | undefined;
  let votes = 0;
  cluster.peers.passes = (from, to, message) => {
    if (message.type === 'voteRequest' && !message.preVote && candidate === undefined) {
      candidate = cluster.node(from);
      for (const voter of voters) if (voter !== candidate) voter.diskDelayMs = () => saveMs;
    }
    const isVote = message.type === 'voteReply' && !message.preVote && message.granted;
    if (isVote && to === candidate?.id) votes += 1;
    return true;
  };
  leader.crash();
  await cluster.until('a candidate', () => candidate !== undefined);
  await cluster.clock.pass(10);
  if (candidate === undefined) throw new Error('there is one');
  candidate.crash();
  await cluster.clock.run(candidate.start());
  await cluster.clock.pass(2 * saveMs);
  t.equal(votes, 0, 'its vote was for the process that asked');
  await cluster.close();
});
