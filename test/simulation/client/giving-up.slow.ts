import type { Test } from 'tap';
import t from 'tap';
import type { Ticket } from '../../../client/write/writer.js';
import { LogLogError } from '../../../proto/errors.js';
import { FakeCluster } from '../../client/fake-cluster.js';
import { clientOf, collect, entriesIn, numbered, textsOf } from '../../client/helpers.js';
import { seededRandom } from '../../../testing/seeded-random.js';

t.test('an entry that times out fails alone', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer({ timeoutMs: 1000 });
  await fake.clock.run(writer.write('opens'));
  await fake.clock.run(writer.flush());
  fake.node('n1').health = 'stopped';
  const sent = await fake.clock.run(writer.write('sent'));
  await fake.clock.pass(500);
  const unsent = await fake.clock.run(writer.write('not sent'));
  await t.rejects(fake.clock.run(sent.durable), { code: 'DEADLINE', outcome: 'unknown' });
  const later = await fake.clock.run(writer.write('later'));
  await t.rejects(fake.clock.run(unsent.durable), { code: 'DEADLINE', outcome: 'none' });
  fake.node('n1').health = 'down';
  fake.setLeader('n2');
  await fake.clock.run(later.durable);
  t.strictSame(entriesIn(fake), ['opens', 'sent', 'later'], 'what was not sent is never');
  await t.rejects(fake.clock.run(writer.flush()), { code: 'DEADLINE' });
  await t.rejects(fake.clock.run(client.close()), { code: 'DEADLINE' });
});

t.test('an entry cancelled before it is sent never reaches the log', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  fake.setLeader(undefined);
  const writer = client.writer();
  const controller = new AbortController();
  await fake.clock.run(writer.write('before'));
  const given = await fake.clock.run(writer.write('given up', { signal: controller.signal }));
  const behind = await fake.clock.run(writer.write('behind'));
  controller.abort();
  await t.rejects(given.durable, { code: 'CANCELLED', outcome: 'none' });
  fake.setLeader('n1');
  const { offset } = await fake.clock.run(behind.durable);
  const entries = await fake.clock.run(collect(client.read()));
  t.strictSame(textsOf(entries), ['before', 'behind']);
  t.equal(entries[1]?.offset, offset);
  await t.rejects(fake.clock.run(client.close()), { code: 'CANCELLED' });
});

t.test('cancelling many entries leaves all others with the right offsets', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  fake.setLeader(undefined);
  const random = seededRandom(11);
  const writer = client.writer({ batchBytes: 1000 });
  const controllers = numbered(300).map(() => new AbortController());
  const tickets: Ticket[] = [];
  for (const [index, entry] of numbered(300).entries()) {
    // The first entries of a batch cannot be given up, and some tickets are awaited early.
    const signal = index % 40 < 10 ? undefined : controllers[index]?.signal;
    const ticket = await fake.clock.run(writer.write(entry, signal && { signal }));
    if (random.fraction() < 0.3) ticket.durable.catch(() => {});
    tickets.push(ticket);
  }
  const wanted = numbered(300).filter((_, index) => {
    const isGivenUp = index % 40 >= 10 && random.fraction() < 0.5;
    if (isGivenUp) controllers[index]?.abort();
    return !isGivenUp;
  });
  fake.setLeader('n1');
  const results = await fake.clock.run(Promise.allSettled(tickets.map(({ durable }) => durable)));
  const entries = await fake.clock.run(collect(client.read()));
  t.strictSame(textsOf(entries), wanted);
  t.strictSame(
    results.flatMap((result) => (result.status === 'fulfilled' ? [result.value.offset] : [])),
    entries.map(({ offset }) => offset),
  );
  t.equal(writer.bytesInFlight, 0);
  await t.rejects(fake.clock.run(client.close()), { code: 'CANCELLED' });
});

t.test('close ends in time, and entries that are not durable by then fail', async (t) => {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  const writer = client.writer();
  await fake.clock.run(writer.write('in'));
  await fake.clock.run(writer.close());
  await t.rejects(writer.write('late'), { code: 'CLOSED' });
  const other = client.writer();
  fake.setLeader(undefined);
  const ticket = await fake.clock.run(other.write('stays out'));
  const before = fake.clock.monotonicMs();
  await t.rejects(fake.clock.run(other.close({ timeoutMs: 300 })), LogLogError);
  t.equal(fake.clock.monotonicMs() - before, 300);
  await t.rejects(ticket.durable, { code: 'CLOSED', outcome: 'none' });
  await fake.clock.run(client.close());
});

/** Processor time of giving up so many entries at once, in microseconds. */
async function costOfGivingUp(t: Test, count: number): Promise<number> {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  fake.setLeader(undefined);
  const writer = client.writer({ timeoutMs: 1000 });
  const codes: Promise<string>[] = [];
  for (let i = 0; i < count; i += 1) {
    const { durable } = await fake.clock.run(writer.write('x'));
    codes.push(durable.then(String, (error: LogLogError) => error.code));
  }
  const before = process.cpuUsage();
  t.same([...new Set(await fake.clock.run(Promise.all(codes)))], ['DEADLINE']);
  const { user, system } = process.cpuUsage(before);
  await t.rejects(fake.clock.run(client.close()), { code: 'DEADLINE' });
  return user + system;
}

t.test('giving up 64,000 entries costs 16 times as much as 4,000, not 256 times', async (t) => {
  await costOfGivingUp(t, 4000); // compiles the code
  const few = await costOfGivingUp(t, 4000);
  const many = await costOfGivingUp(t, 64_000);
  t.ok(many < 64 * few, `${Math.round(many / few)} times`);
});
