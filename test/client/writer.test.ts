import t from 'tap';
import { lateReplyMs } from '../../client/timing.js';
import {
  leaderFirstTimes,
  lightLoadEntries,
  stagedBodyBytesMinDefault,
} from '../../client/write/producer.js';
import type { Ticket, Writer } from '../../client/write/writer.js';
import { entryBytesMax, entryLengthBytes, nameBytesMax } from '../../proto/limits.js';
import { protocolVersions } from '../../proto/versions.js';
import { FakeCluster } from './fake-cluster.js';
import { clientOf, dataBatches, entriesIn, numbered } from './helpers.js';

async function writeAll(writer: Writer, entries: readonly (string | Buffer)[]): Promise<Ticket[]> {
  const tickets: Ticket[] = [];
  for (const entry of entries) tickets.push(await writer.write(entry));
  return tickets;
}

/** The nodes that a batch or its body was sent to, in order. */
function nodesOf(fake: FakeCluster, sequence: number): string[] {
  return fake.sent.filter((sent) => sent.sequence === sequence).map(({ nodeId }) => nodeId);
}

/** The first large body opens the streams to the other nodes, for those that follow it. */
async function openStage(fake: FakeCluster, writer: Writer): Promise<void> {
  await fake.clock.run(writer.write(Buffer.alloc(stagedBodyBytesMinDefault)));
  await fake.clock.run(writer.flush());
  await fake.clock.pass(5);
}

t.test('entries are in the log once, in order, at the offsets of their tickets', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer();
  const tickets = await fake.clock.run(writeAll(writer, numbered(1000)));
  await fake.clock.run(writer.flush());
  t.strictSame(entriesIn(fake), numbered(1000));
  const positions = await Promise.all(tickets.map((ticket) => ticket.durable));
  const log = Buffer.concat(fake.log.batches.flatMap((b) => [b.headerBytes, b.body]));
  for (const [index, { offset, end }] of positions.entries()) {
    const length = log.readUInt32LE(offset);
    t.equal(log.toString('utf8', offset + 4, offset + 4 + length), `entry ${index}`);
    t.ok(fake.log.batches.some((batch) => batch.header.offset === end) || end === fake.log.end);
  }
  t.equal(writer.bytesInFlight, 0);
  await fake.clock.run(client.close());
});

t.test('a single entry is sent at once; under load entries share batches', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer();
  await fake.clock.run(writer.write('opens'));
  await fake.clock.run(writer.flush());
  const before = fake.clock.monotonicMs();
  const ticket = await fake.clock.run(writer.write('alone'));
  await fake.clock.run(ticket.durable);
  t.equal(fake.clock.monotonicMs() - before, 2, 'one way and back');
  const batchesBefore = dataBatches(fake);
  await fake.clock.run(writer.write('first'));
  await fake.clock.pass(1);
  await fake.clock.run(writeAll(writer, numbered(100)));
  await fake.clock.run(writer.flush());
  t.equal(dataBatches(fake) - batchesBefore, 2, 'what came while one was in flight is the next');
  await fake.clock.run(client.close());
});

t.test('a batch waits for the replies only while many entries are in flight', async (t) => {
  for (const inFlight of [1, lightLoadEntries - 1, lightLoadEntries]) {
    const fake = new FakeCluster(3);
    const client = clientOf(fake);
    await fake.clock.run(client.append('opens'));
    const before = fake.clock.monotonicMs();
    const first = client.append(numbered(inFlight));
    await fake.clock.pass(0.5);
    await fake.clock.run(Promise.all([first, client.append('overlaps')]));
    const expectedMs = inFlight < lightLoadEntries ? 2.5 : 4;
    t.equal(fake.clock.monotonicMs() - before, expectedMs, `${inFlight} in flight`);
    t.strictSame(entriesIn(fake), ['opens', ...numbered(inFlight), 'overlaps']);
    await fake.clock.run(client.close());
  }
});

t.test('a batch waits behind a late reply, so that its outcome stays known', async (t) => {
  for (const [pauseMs, outcome] of [
    [lateReplyMs - 1, 'unknown'],
    [lateReplyMs, 'none'],
  ] as const) {
    const fake = new FakeCluster(1);
    const client = clientOf(fake);
    await fake.clock.run(client.append('opens'));
    fake.node('n1').health = 'stopped';
    const first = client.append('first', { timeoutMs: 500 }).catch(() => undefined);
    await fake.clock.pass(pauseMs);
    const second = client.append('second', { timeoutMs: 500 });
    await t.rejects(fake.clock.run(second), { code: 'DEADLINE', outcome });
    await first;
    await fake.clock.run(client.close());
  }
});

t.test('up to eight full batches are in flight at a time', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer({ batchBytes: 1000 });
  await fake.clock.run(writer.write('opens'));
  await fake.clock.run(writer.flush());
  const before = fake.node('n1').batches.length;
  await fake.clock.run(
    writeAll(
      writer,
      Array.from({ length: 20 }, () => Buffer.alloc(900)),
    ),
  );
  await fake.clock.pass(0.5);
  t.equal(fake.node('n1').batches.length - before, 8);
  await fake.clock.run(writer.flush());
  t.equal(fake.node('n1').batches.length - before, 20);
  await fake.clock.run(client.close());
});

t.test('the data may be reused once write has resolved', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const writer = client.writer();
  const data = Buffer.from('mine');
  await fake.clock.run(writer.write(data));
  data.fill('x');
  await fake.clock.run(writer.flush());
  t.strictSame(entriesIn(fake), ['mine']);
  await fake.clock.run(client.close());
});

t.test('large bodies go to every node, small ones only to the leader', async (t) => {
  const fake = new FakeCluster(3);
  fake.setLeader('n2');
  const client = clientOf(fake);
  const writer = client.writer();
  await openStage(fake, writer);
  const smallest = stagedBodyBytesMinDefault - entryLengthBytes;
  for (const bytes of [1, smallest - 1, smallest]) {
    await fake.clock.run(writer.write(Buffer.alloc(bytes)));
    await fake.clock.run(writer.flush());
  }
  t.strictSame(nodesOf(fake, 1), ['n2'], 'nobody waits for the other streams to open');
  t.strictSame(nodesOf(fake, 2), ['n2']);
  t.strictSame(nodesOf(fake, 3), ['n2']);
  t.strictSame(nodesOf(fake, 4), ['n1', 'n3', 'n2']);
  const { batches } = fake.node('n2');
  t.strictSame(
    batches.map(({ stagedAt }) => stagedAt),
    [[], [], [], ['n1', 'n3']],
    'the leader is told who has a copy',
  );
  t.equal(fake.node('n1').bodies[0]?.body, batches[3]?.body);
  await fake.clock.run(client.close());
});

t.test('a long body goes to the leader first if nothing else is in flight', async (t) => {
  const fake = new FakeCluster(3);
  fake.setLeader('n2');
  const client = clientOf(fake);
  const longBodyBytes = leaderFirstTimes * stagedBodyBytesMinDefault;
  const writer = client.writer({ batchBytes: longBodyBytes });
  await openStage(fake, writer);
  const longEntry = Buffer.alloc(longBodyBytes - entryLengthBytes);
  const shortEntry = longEntry.subarray(1);
  for (const entries of [[longEntry], [shortEntry], [longEntry, longEntry]]) {
    await fake.clock.run(writeAll(writer, entries));
    await fake.clock.run(writer.flush());
  }
  t.strictSame(nodesOf(fake, 2), ['n2', 'n1', 'n3']);
  t.strictSame(nodesOf(fake, 3), ['n1', 'n3', 'n2']);
  t.strictSame(nodesOf(fake, 4), ['n2', 'n1', 'n3']);
  t.strictSame(nodesOf(fake, 5), ['n1', 'n3', 'n2'], 'one that follows another');
  const stagedAt = fake.node('n2').batches.map((batch) => batch.stagedAt);
  const others = ['n1', 'n3'];
  t.strictSame(stagedAt, [[], others, others, others, others], 'the others have it all the same');
  await fake.clock.run(client.close());
});

t.test('batches are sent while a loop goes on writing', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer({ batchBytes: 1000 });
  await fake.clock.run(writer.write('opens'));
  await fake.clock.run(writer.flush());
  let written = 0;
  const loop = (async () => {
    for (; written < 100; written += 1) await writer.write(Buffer.alloc(96));
  })();
  for (let job = 0; job < 1000; job += 1) await Promise.resolve();
  t.equal(written, 9, 'the tenth makes a batch complete, and waits until it has had its turn');
  await fake.clock.run(loop);
  t.equal(written, 100);
  await fake.clock.run(client.close());
});

t.test('write waits while too much is in flight', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  fake.setLeader(undefined);
  const writer = client.writer({ bytesInFlightMax: 1000 });
  await fake.clock.run(writer.write(Buffer.alloc(600)));
  let isTaken = false;
  const waiting = writer.write(Buffer.alloc(600)).then(() => (isTaken = true));
  const impatient = new AbortController();
  const cancelled = writer.write('behind', { signal: impatient.signal });
  await fake.clock.pass(100);
  t.equal(isTaken, false);
  t.equal(writer.bytesInFlight, 604);
  impatient.abort();
  await t.rejects(fake.clock.run(cancelled), { code: 'CANCELLED', outcome: 'none' });
  fake.setLeader('n1');
  await fake.clock.run(waiting);
  await t.rejects(fake.clock.run(writer.flush()), { code: 'CANCELLED' });
  t.strictSame(
    entriesIn(fake).map((entry) => entry.length),
    [600, 600],
  );
  await t.rejects(fake.clock.run(client.close()), { code: 'CANCELLED' });
});

t.test('a stuck node slows nobody, and its queue is bounded', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const batchBytes = 256 * 1024;
  const writer = client.writer({ batchBytes });
  await openStage(fake, writer);
  fake.node('n3').isStuck = true;
  const before = fake.clock.monotonicMs();
  const tickets = await fake.clock.run(
    writeAll(
      writer,
      Array.from({ length: 100 }, () => Buffer.alloc(batchBytes)),
    ),
  );
  await fake.clock.run(writer.flush());
  t.ok(fake.clock.monotonicMs() - before < 100, 'as fast as the others');
  t.equal(tickets.length, 100);
  t.equal(fake.node('n3').bodies.length, 1, 'one that it did not take');
  const skipped = fake.node('n1').batches.filter(({ stagedAt }) => stagedAt.join() === 'n2');
  t.ok(skipped.length >= 80, 'the leader is told who has no copy');
  await fake.clock.run(client.close());
});

t.test('a body that a node misses is sent to it again', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer();
  await openStage(fake, writer);
  fake.node('n1').acknowledgementDelayMs = 50;
  const wanted = Buffer.alloc(stagedBodyBytesMinDefault);
  await fake.clock.run(writer.write(wanted));
  await fake.clock.pass(5);
  fake.node('n2').askForMissing([1, 2]);
  await fake.clock.pass(5);
  t.strictSame(
    fake.node('n2').bodies.map(({ sequence }) => sequence),
    [2, 2],
    'the first is acknowledged',
  );
  await fake.clock.run(client.close());
});

t.test('an entry over the limit is rejected, and the others are not affected', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const writer = client.writer();
  await fake.clock.run(writer.write('before'));
  await t.rejects(writer.write(Buffer.alloc(entryBytesMax + 1)), {
    code: 'ENTRY_TOO_LARGE',
    limit: entryBytesMax,
  });
  await fake.clock.run(writer.write(''));
  await fake.clock.run(writer.write(Buffer.alloc(entryBytesMax, 'x')));
  await fake.clock.run(writer.flush());
  t.strictSame(
    entriesIn(fake).map(({ length }) => length),
    [6, 0, entryBytesMax],
  );
  await fake.clock.run(client.close());
});

t.test('what was not sent survives that the log has forgotten the producer', async (t) => {
  for (const isStreamOpen of [true, false]) {
    const fake = new FakeCluster(1);
    const client = clientOf(fake);
    const writer = client.writer();
    await fake.clock.run(writer.write('a'));
    await fake.clock.run(writer.flush());
    fake.log.producers.clear();
    if (!isStreamOpen) fake.node('n1').cutStreams();
    await fake.clock.pass(50);
    for (const entry of numbered(20)) await fake.clock.run(writer.write(entry));
    await fake.clock.run(writer.flush());
    t.strictSame(entriesIn(fake), ['a', ...numbered(20)]);
    await fake.clock.run(client.close());
  }
});

t.test('what an earlier stream may have brought into the log is not sent again', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const writer = client.writer();
  await fake.clock.run(writer.write('a'));
  await fake.clock.run(writer.flush());
  fake.node('n1').acknowledgementsToLose = 1;
  const lost = await fake.clock.run(writer.write('b'));
  await fake.clock.pass(1.5);
  fake.log.producers.clear();
  // The writer learns that its stream has ended, so that it does not send the next entry there.
  await fake.clock.pass(1);
  const behind = await fake.clock.run(writer.write('c'));
  await t.rejects(fake.clock.run(lost.durable), {
    code: 'PRODUCER_EXPIRED',
    outcome: 'unknown',
    retry: 'no',
  });
  await fake.clock.run(behind.durable);
  t.strictSame(entriesIn(fake), ['a', 'b', 'c']);
  await t.rejects(fake.clock.run(client.close()), { code: 'PRODUCER_EXPIRED' });
});

t.test('a named producer continues after its last entry', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer({ producer: 'billing' });
  t.equal(await fake.clock.run(writer.last()), undefined);
  await fake.clock.run(writeAll(writer, ['one', 'two']));
  await fake.clock.run(writer.flush());
  await fake.clock.run(client.append('somebody else'));
  const last = await fake.clock.run(writer.last());
  t.equal(last?.data.toString(), 'two');
  // These have everything before the last entry, but not the entry itself.
  for (const id of ['n1', 'n2']) fake.node(id).endMax = last?.offset ?? 0;
  for (let i = 0; i < 5; i += 1) t.strictSame(await fake.clock.run(writer.last()), last);

  const successor = clientOf(fake).writer({ producer: 'billing' });
  t.strictSame(await fake.clock.run(successor.last()), last);
  const late = await fake.clock.run(writer.write('too late'));
  await t.rejects(fake.clock.run(late.durable), { code: 'EPOCH_FENCED', outcome: 'none' });
  await t.rejects(writer.write('later'), { code: 'EPOCH_FENCED' });
  await t.rejects(writer.last(), { code: 'EPOCH_FENCED' });
  await fake.clock.run(successor.write('three'));
  await fake.clock.run(successor.close());
  t.strictSame(entriesIn(fake), ['one', 'two', 'somebody else', 'three']);
  await t.rejects(fake.clock.run(client.close()), { code: 'EPOCH_FENCED' });
});

t.test('an older process does not come back when the log has forgotten its name', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const writer = client.writer({ producer: 'billing' });
  await fake.clock.run(writer.write('one'));
  await fake.clock.run(writer.flush());
  fake.log.producers.clear();
  const ticket = await fake.clock.run(writer.write('two'));
  await t.rejects(fake.clock.run(ticket.durable), { code: 'PRODUCER_EXPIRED', outcome: 'none' });
  await t.rejects(fake.clock.run(client.close()), { code: 'PRODUCER_EXPIRED' });
});

t.test('entries sent before a fatal rejection have an unknown outcome', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const writer = client.writer({ producer: 'billing', batchBytes: 10 });
  await fake.clock.run(writer.write('a'));
  await fake.clock.run(writer.flush());
  fake.node('n1').acknowledgementsToLose = 1;
  const ordered = await fake.clock.run(writer.write('is ordered'));
  await fake.clock.pass(1.5);
  fake.log.open({ versions: protocolVersions, producer: 'billing', session: 1, epoch: 0 }, 1);
  await fake.clock.pass(1);
  const unsent = await fake.clock.run(writer.write('is not sent'));
  await t.rejects(fake.clock.run(ordered.durable), { code: 'EPOCH_FENCED', outcome: 'unknown' });
  await t.rejects(fake.clock.run(unsent.durable), { code: 'EPOCH_FENCED', outcome: 'none' });
  t.strictSame(entriesIn(fake), ['a', 'is ordered']);
  await t.rejects(fake.clock.run(client.close()), { code: 'EPOCH_FENCED' });
});

t.test('an idle writer needs no stream, and opens another when it has to', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer();
  await fake.clock.run(writer.write('a'));
  await fake.clock.run(writer.flush());
  fake.node('n1').cutStreams();
  await fake.clock.pass(5000);
  t.equal(fake.node('n1').openWrites, 0);
  await fake.clock.run(writer.write('b'));
  await fake.clock.run(writer.flush());
  t.equal(fake.node('n1').openWrites, 1);
  await fake.clock.run(client.close());
  t.equal(fake.node('n1').openWrites, 0);
});

t.test('invalid options are rejected', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  t.throws(() => client.writer({ batchBytes: 0 }), { code: 'LIMIT_INVALID' });
  t.throws(() => client.writer({ producer: '' }), { code: 'INVALID_ARGUMENT' });
  const producer = 'ä'.repeat(nameBytesMax / 2 + 1);
  t.throws(() => client.writer({ producer }), { code: 'INVALID_ARGUMENT', limit: nameBytesMax });
  const writer = client.writer({ timeoutMs: -1 });
  await t.rejects(writer.write('x'), { code: 'INVALID_ARGUMENT' });
  await fake.clock.run(client.close());
});
