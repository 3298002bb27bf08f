import t from 'tap';
import { createClient } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { PendingAppend } from '../../client/write/ordered-appends.js';
import { proxyErrorOf } from '../../client/transport/proxy-errors.js';
import type { LogLogError } from '../../proto/errors.js';
import { FakeCluster } from './fake-cluster.js';
import { clientOf, entriesIn, numbered } from './helpers.js';
import { SlowLink } from './slow-link.js';

/** The producer is open, and the log has the entry `first`. */
async function opened(timeoutMs = 30_000) {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const appends = client[internal].orderedAppends(timeoutMs);
  const append = (...texts: string[]) =>
    fake.clock.run(appends.append(texts.map((text) => Buffer.from(text))));
  await fake.clock.run((await append('first')).durable);
  /** Returns `stored`, or the code and outcome of the failure. */
  const resultOf = ({ durable }: PendingAppend): Promise<string> =>
    fake.clock.run(durable).then(
      () => 'stored',
      ({ code, outcome }: LogLogError) => `${code} ${outcome}`,
    );
  t.teardown(() => fake.clock.run(client.close()));
  return { fake, append, resultOf };
}

/** An entry that fills a batch. */
const large = (letter: string): string => letter.repeat(2 ** 20);

t.test('appends overlap, and keep their order across a lost stream', async (t) => {
  const { fake, append, resultOf } = await opened();
  fake.node('n1').acknowledgementsToLose = 1;
  const pending = [
    await append(large('a')),
    await append(large('b')),
    await append(...numbered(3)),
  ];
  t.strictSame(entriesIn(fake), ['first'], 'none has waited for a reply');
  for (const each of pending) t.equal(await resultOf(each), 'stored');
  t.strictSame(
    entriesIn(fake).map((text) => text.slice(0, 7)),
    ['first', 'aaaaaaa', 'bbbbbbb', ...numbered(3)],
  );
});

t.test('nothing is stored after an append that has timed out unsent', async (t) => {
  const { fake, append, resultOf } = await opened(1000);
  fake.setLeader(undefined);
  await fake.clock.pass(50);
  const early = await append('early');
  await fake.clock.pass(900);
  const late = await append('late');
  t.equal(await resultOf(early), 'DEADLINE none');
  fake.setLeader('n1');
  t.equal(await resultOf(late), 'DEADLINE none');
  t.equal(await resultOf(await append('later')), 'DEADLINE none');
  await fake.clock.pass(2000);
  t.strictSame(entriesIn(fake), ['first']);
});

t.test('nothing is stored after a batch that a proxy does not pass', async (t) => {
  const { fake, append, resultOf } = await opened();
  const cut = proxyErrorOf('Received RST_STREAM', 'unknown', undefined);
  if (cut !== undefined) fake.node('n1').refusals.push(cut, cut, cut, cut);
  const pending = [await append(large('a')), await append(large('b'))];
  for (const each of pending) t.match(await resultOf(each), /^BATCH_TOO_LARGE/);
  await fake.clock.pass(2000);
  t.equal(entriesIn(fake).length, 1);
});

t.test('nothing moves to a new session after an append with an unknown outcome', async (t) => {
  const { fake, append, resultOf } = await opened();
  fake.node('n1').acknowledgementsToLose = 1;
  const lost = await append('lost');
  await fake.clock.pass(1.5);
  fake.log.producers.clear();
  await fake.clock.pass(1);
  const behind = await append('behind');
  t.equal(await resultOf(lost), 'PRODUCER_EXPIRED unknown');
  t.equal(await resultOf(behind), 'PRODUCER_EXPIRED none');
  await fake.clock.pass(2000);
  t.strictSame(entriesIn(fake), ['first', 'lost']);
});

t.test('the deadline restarts while earlier appends are acknowledged', async (t) => {
  const fake = new FakeCluster(1);
  // 1.5 Mbit/s carries the 8 MiB in 45 s.
  const transport = new SlowLink(fake.clock, 187).before(fake.transport);
  const client = createClient({ ...fake.environment, transport, seeds: [fake.node('n1').address] });
  t.teardown(() => fake.clock.run(client.close()));
  const appends = client[internal].orderedAppends(30_000);
  const pending: PendingAppend[] = [];
  while (pending.length < 256)
    pending.push(await fake.clock.run(appends.append([Buffer.alloc(2 ** 15)])));
  await fake.clock.run(Promise.all(pending.map(({ durable }) => durable)));
  t.equal(entriesIn(fake).length, 256);
});
