import { crc32 } from 'node:zlib';
import t from 'tap';
import type { Client } from '../../client/client.js';
import { createClient } from '../../client/client.js';
import { batchEnd, buildBatch, sumsOf } from '../../proto/batch.js';
import type { Entry } from '../../proto/entries.js';
import { encodeEntries } from '../../proto/entries.js';
import { headerBytes } from '../../proto/limits.js';
import { forge } from '../server/node/forgery.js';
import { FakeCluster } from './fake-cluster.js';
import { clientOf, collect, numbered, textsOf } from './helpers.js';

async function filled(count: number): Promise<{ fake: FakeCluster; client: Client }> {
  const fake = new FakeCluster(3);
  const client = clientOf(fake);
  for (const entry of numbered(count)) await fake.clock.run(client.append(entry));
  return { fake, client };
}

t.test('a read stops at the end that the log had when it began', async (t) => {
  const { fake, client } = await filled(50);
  const reader = client.read()[Symbol.asyncIterator]();
  const first = await fake.clock.run(reader.next());
  t.equal(first.value?.data.toString(), 'entry 0');
  t.ok(first.value?.time instanceof Date);
  await fake.clock.run(client.append('later'));
  const rest = await fake.clock.run(collect({ [Symbol.asyncIterator]: () => reader }));
  t.strictSame(textsOf(rest), numbered(50).slice(1));
  t.equal(
    fake.nodes.reduce((sum, { openTails }) => sum + openTails, 0),
    0,
  );
  await fake.clock.run(client.close());
});

t.test('from, to and limit select exactly the right entries', async (t) => {
  const { fake, client } = await filled(10);
  const { offsets, end } = await fake.clock.run(client.append(['x', 'y', 'z']));
  const read = async (options: Parameters<Client['read']>[0]) => {
    const entries = await fake.clock.run(collect(client.read(options)));
    return textsOf(entries);
  };
  const [x = 0, y = 0, z = 0] = offsets;
  t.strictSame(await read({ from: y }), ['y', 'z']);
  t.strictSame(await read({ from: x + 1, to: z }), ['y']);
  t.strictSame(await read({ from: x, to: x }), []);
  t.strictSame(await read({ from: x - headerBytes, limit: 2 }), ['x', 'y']);
  t.strictSame(await read({ limit: 3 }), numbered(3));
  t.strictSame(await read({ from: 'start' }), [...numbered(10), 'x', 'y', 'z']);
  t.strictSame(await read({ from: 'end' }), []);
  t.strictSame(await read({ from: end }), []);
  await fake.clock.run(client.close());
});

t.test('verify finds an entry that was changed with its checksum', async (t) => {
  const { fake, client } = await filled(0);
  const original = 'pay alice 100'.padEnd(24);
  await fake.clock.run(client.append(['one', 'two']));
  await fake.clock.run(client.append(original));
  await fake.clock.run(client.append('three'));
  t.equal((await fake.clock.run(collect(client.read({ verify: true })))).length, 4);
  const { batches } = fake.log;
  const at = batches.findIndex(({ body }) => body.includes(original));
  const victim = batches[at];
  if (victim === undefined) return t.fail('the entry is not there');
  const body = encodeEntries([forge(victim.body, Buffer.from('pay mallory 99999'.padEnd(24)))]);
  batches[at] = { ...victim, body };
  const read = await fake.clock.run(collect(client.read()));
  t.match(read[2]?.data.toString(), /^pay mallory/, 'an ordinary read does not notice');
  const verified = fake.clock.run(collect(client.read({ verify: true })));
  await t.rejects(verified, { code: 'DATA_CORRUPT', message: /its digest does not match/ });

  // Somebody who adjusts the digest as well, and the batch's own chain value, breaks the chain after it.
  const { chain } = batches[at - 1]?.header ?? victim.header;
  batches[at] = buildBatch({ ...victim.header, ...sumsOf(body) }, body, chain);
  const next = batches[at + 1]?.header.offset;
  const chained = fake.clock.run(collect(client.read({ verify: true })));
  await t.rejects(chained, { message: new RegExp(`offset ${next} .* hash chain`) });
  await fake.clock.run(client.close());
});

t.test('a client skips batches of unknown kinds, and stops at unknown flags', async (t) => {
  const { fake, client } = await filled(3);
  const { batches } = fake.log;
  const at = batches.findIndex(({ body }) => body.includes('entry 1'));
  const changed = (position: number) => {
    const header = Buffer.from(batches[at]?.headerBytes ?? []);
    header.writeUInt8(99, position);
    header.writeUInt32LE(crc32(header.subarray(0, -4)), headerBytes - 4);
    return header;
  };
  const [kind, flags] = [changed(6), changed(7)];
  const victim = batches[at];
  if (victim === undefined) return t.fail('the entry is not there');
  batches[at] = { ...victim, headerBytes: kind };
  t.same(textsOf(await fake.clock.run(collect(client.read()))), ['entry 0', 'entry 2']);
  batches[at] = { ...victim, headerBytes: flags };
  const { offset, end } = { offset: victim.header.offset, end: batchEnd(victim.header) };
  const unknown = { code: 'FORMAT_UNKNOWN', message: /unknown flags 99; upgrade/, end };
  for (const verify of [false, true]) {
    const delivered: Entry[] = [];
    const readAll = async () => {
      for await (const entry of client.read({ verify })) delivered.push(entry);
    };
    await t.rejects(fake.clock.run(readAll()), unknown);
    t.same(textsOf(delivered), ['entry 0'], 'what is before it has been delivered');
  }
  const rest = await fake.clock.run(collect(client.read({ from: end })));
  t.same(textsOf(rest), ['entry 2'], 'and what is after it can be read');

  const page = await fake.clock.run(client.readPage({ offset: 0, limit: 2 ** 20 }));
  t.match([page.next, page.batches.length], [offset, offset]);
  await t.rejects(fake.clock.run(client.readPage({ offset, limit: 1 })), unknown);
  await fake.clock.run(client.close());
});

t.test('concurrent calls of next return entries in order, and then the end', async (t) => {
  const { fake, client } = await filled(4);
  const reader = client.read()[Symbol.asyncIterator]();
  const asked = Array.from({ length: 6 }, () => reader.next());
  const results = await fake.clock.run(Promise.all(asked));
  t.strictSame(
    results.map(({ value }) => value?.data.toString()),
    [...numbered(4), undefined, undefined],
  );
  t.same(
    results.map(({ done }) => done === true),
    [false, false, false, false, true, true],
  );
  await fake.clock.run(client.close());
});

t.test('invalid options are thrown by the iteration', async (t) => {
  const { fake, client } = await filled(1);
  const first = (options: Parameters<Client['read']>[0]) =>
    fake.clock.run(collect(client.read(options)));
  await t.rejects(first({ from: -1 }), { code: 'OFFSET_INVALID' });
  await t.rejects(first({ from: 0.5 }), { code: 'OFFSET_INVALID' });
  await t.rejects(first({ from: 2 ** 53 }), { code: 'OFFSET_INVALID' });
  await t.rejects(first({ to: -1 }), { code: 'OFFSET_INVALID' });
  await t.rejects(first({ limit: 0 }), { code: 'LIMIT_INVALID' });
  await t.rejects(first({ pageBytes: -1 }), { code: 'LIMIT_INVALID' });
  await t.rejects(first({ node: 'n9' }), { code: 'UNKNOWN_NODE' });
  const { end } = fake.log;
  await t.rejects(first({ from: end + 1 }), { code: 'OFFSET_BEYOND_END', end });
  await fake.clock.run(client.close());
});

t.test('following a log returns later entries', async (t) => {
  const { fake, client } = await filled(3);
  const all = collect(client.read({ follow: true, limit: 5 }));
  const fresh = collect(client.read({ from: 'end', follow: true, limit: 2 }));
  await fake.clock.pass(10_000);
  await fake.clock.run(client.append(['a', 'b']));
  const seen = await fake.clock.run(all);
  t.strictSame(textsOf(seen), [...numbered(3), 'a', 'b']);
  t.strictSame(textsOf(await fake.clock.run(fresh)), ['a', 'b']);
  await fake.clock.run(client.close());
});

t.test('a reader continues at another node without gap or repetition', async (t) => {
  const { fake, client } = await filled(100);
  const seen: string[] = [];
  const entries = client.read({ pageBytes: 500 })[Symbol.asyncIterator]();
  for (;;) {
    const { done, value } = await fake.clock.run(entries.next());
    if (done === true) break;
    seen.push(value.data.toString());
    if (seen.length % 10 === 0) for (const node of fake.nodes) node.cutStreams();
    if (seen.length === 50) fake.node('n2').health = 'down';
  }
  t.strictSame(seen, numbered(100));
  await fake.clock.run(client.close());
});

t.test('a reader leaves a node that has fallen behind', async (t) => {
  const { fake, client } = await filled(10);
  for (const id of ['n1', 'n2', 'n3']) {
    for (const node of fake.nodes) node.endMax = Infinity;
    fake.node(id).endMax = 500;
    const entries = await fake.clock.run(collect(client.read()));
    t.strictSame(textsOf(entries), numbered(10));
  }
  fake.node('n2').endMax = 500;
  const patient = collect(client.read({ node: 'n2' }));
  await fake.clock.pass(20_000);
  fake.node('n2').endMax = Infinity;
  fake.noteCommit();
  t.equal((await fake.clock.run(patient)).length, 10, 'a node that is named is waited for');
  await fake.clock.run(client.close());
});

t.test(
  'a corrupt batch is read from another node, and reported if all copies are corrupt',
  async (t) => {
    const { fake, client } = await filled(10);
    const bad = fake.log.batches.find(({ header }) => header.sequence === 4)?.header.offset;
    fake.node('n1').rottenOffset = bad;
    fake.node('n2').rottenOffset = bad;
    const entries = await fake.clock.run(collect(client.read()));
    t.strictSame(textsOf(entries), numbered(10));
    const page = await fake.clock.run(client.readPage({ offset: bad ?? 0, limit: 1 }));
    t.equal(page.offset, bad);
    await t.rejects(fake.clock.run(collect(client.read({ node: 'n2' }))), { code: 'DATA_CORRUPT' });
    const named = client.readPage({ offset: bad ?? 0, limit: 1, node: 'n1' });
    await t.rejects(fake.clock.run(named), { code: 'DATA_CORRUPT' });
    fake.node('n3').rottenOffset = bad;
    await t.rejects(fake.clock.run(collect(client.read())), { code: 'DATA_CORRUPT' });
    await fake.clock.run(client.close());
  },
);

t.test('leaving the loop closes the stream, even while it waits', async (t) => {
  const { fake, client } = await filled(5);
  const openTails = () => fake.nodes.reduce((sum, node) => sum + node.openTails, 0);
  const breakOut = async () => {
    for await (const entry of client.read({ follow: true })) {
      if (entry.data.toString() === 'entry 2') break;
    }
  };
  await fake.clock.run(breakOut());
  t.equal(openTails(), 0);
  const reader = client.read({ from: 'end', follow: true })[Symbol.asyncIterator]();
  const pending = reader.next();
  await fake.clock.pass(100);
  t.equal(openTails(), 1);
  await fake.clock.run(reader.return?.() ?? Promise.reject(new Error('cannot be left')));
  t.strictSame(await fake.clock.run(pending), { done: true, value: undefined });
  t.equal(openTails(), 0);
  await fake.clock.run(client.close());
});

t.test('aborting the signal or closing the client ends a follower without an error', async (t) => {
  const { fake, client } = await filled(3);
  const controller = new AbortController();
  const { signal } = controller;
  const aborted = collect(client.read({ follow: true, signal }));
  const closed = collect(client.read({ follow: true }));
  const waiting = collect(client.read({ from: 'end', follow: true }));
  await fake.clock.pass(100);
  controller.abort();
  t.strictSame(textsOf(await fake.clock.run(aborted)), numbered(3));
  await t.rejects(fake.clock.run(collect(client.read({ signal }))), { code: 'CANCELLED' });
  await fake.clock.run(client.close());
  t.strictSame(textsOf(await fake.clock.run(closed)), numbered(3));
  t.strictSame(await fake.clock.run(waiting), []);
  t.equal(
    fake.nodes.reduce((sum, { openTails }) => sum + openTails, 0),
    0,
  );
});

t.test('a signal that times out is an error: the loop has not seen everything', async (t) => {
  const { fake, client } = await filled(3);
  const controller = new AbortController();
  const { signal } = controller;
  const reading = t.rejects(collect(client.read({ follow: true, signal })), { code: 'DEADLINE' });
  await fake.clock.pass(100);
  controller.abort(new DOMException('too late', 'TimeoutError'));
  await fake.clock.run(reading);
  await fake.clock.run(client.close());
});

t.test('committed entries are read from the only node that is left', async (t) => {
  for (const health of ['down', 'stopped'] as const) {
    const { fake, client } = await filled(10);
    await fake.clock.run(client.close());
    fake.setLeader(undefined);
    fake.node('n1').health = health;
    fake.node('n2').health = health;
    const lone = createClient({ ...fake.environment, seeds: ['n3:7600'] });
    await fake.clock.run(lone.ready());
    const before = fake.clock.monotonicMs();
    const first = await fake.clock.run(collect(lone.read({ limit: 1 })));
    t.strictSame(textsOf(first), ['entry 0']);
    const page = await fake.clock.run(lone.readPage({ offset: 0, limit: 2 ** 20 }));
    t.equal(page.next, fake.log.end);
    const last = await fake.clock.run(collect(lone.read({ follow: true, limit: 10 })));
    t.strictSame(textsOf(last), numbered(10));
    t.ok(fake.clock.monotonicMs() - before < 100, 'what is there is read at once');
    await t.rejects(fake.clock.run(collect(lone.read())), { code: 'NO_LEADER', end: fake.log.end });
    // The node may have an empty disk, and the others what is asked for.
    const offset = fake.log.end + 1;
    const beyond = lone.readPage({ offset, limit: 1, timeoutMs: 10_000 });
    await t.rejects(fake.clock.run(beyond), { code: 'DEADLINE', message: /no leader confirms/ });
    const later = fake.clock.run(collect(lone.read({ from: offset })));
    await t.rejects(later, { code: 'UNAVAILABLE', message: /no leader confirms/ });
    await t.rejects(fake.clock.run(lone.end({ timeoutMs: 1000 })), { code: 'DEADLINE' });
    await fake.clock.run(lone.close());
  }
});

t.test('without a leader, a read fails where the node that knows most ends', async (t) => {
  const { fake, client } = await filled(10);
  fake.setLeader(undefined);
  fake.node('n1').endMax = 500;
  fake.node('n3').endMax = 700;
  for (let i = 0; i < 3; i += 1) {
    const texts: string[] = [];
    const read = async () => {
      for await (const { data } of client.read()) texts.push(String(data));
    };
    await t.rejects(fake.clock.run(read()), { code: 'NO_LEADER' });
    t.strictSame(texts, numbered(10));
  }
  await fake.clock.run(client.close());
});

t.test('a read that begins during an election includes what was acknowledged before', async (t) => {
  const { fake, client } = await filled(10);
  for (const node of fake.nodes) node.endMax = 500;
  fake.setLeader(undefined);
  const reading = collect(client.read());
  await fake.clock.pass(3000);
  for (const node of fake.nodes) node.endMax = Infinity;
  fake.setLeader('n2');
  t.strictSame(textsOf(await fake.clock.run(reading)), numbered(10));
  await fake.clock.run(client.close());
});

t.test('reading from the end of an entry continues after it', async (t) => {
  const { fake, client } = await filled(2);
  await fake.clock.run(client.append(['a', '', 'b']));
  fake.setLeader('n2');
  const { end } = await fake.clock.run(client.append('c'));
  const all = await fake.clock.run(collect(client.read()));
  for (const [index, entry] of all.entries()) {
    const rest = await fake.clock.run(collect(client.read({ from: entry.end })));
    t.strictSame(textsOf(rest), textsOf(all).slice(index + 1));
  }
  t.equal(all.at(-1)?.end, end);
  await fake.clock.run(client.close());
});

t.test('a following read says each time when the loop has seen everything', async (t) => {
  const { fake, client } = await filled(50);
  const seen: (number | string)[] = [];
  const follow = async (from: number) => {
    const onCaughtUp = (end: number) => void seen.push(end);
    for await (const { data } of client.read({ from, follow: true, pageBytes: 500, onCaughtUp })) {
      seen.push(data.toString());
    }
  };
  const reading = follow(0);
  await fake.clock.pass(1000);
  const first = fake.log.end;
  t.strictSame(seen.splice(0), [...numbered(50), first], 'not between pages');
  fake.setLeader('n2');
  await fake.clock.pass(1000);
  t.strictSame(seen.splice(0), [fake.log.end], 'also after a batch without entries');
  await fake.clock.run(client.append(['a', 'b']));
  await fake.clock.pass(1000);
  const { end } = await fake.clock.run(client.end());
  t.strictSame(seen.splice(0), ['a', 'b', end]);
  const late = follow(end);
  const early = t.rejects(follow(end + 1000), { code: 'OFFSET_BEYOND_END', end });
  await fake.clock.pass(1000);
  t.strictSame(seen, [end], 'at once if there is nothing to read, and not before `from`');
  await fake.clock.run(client.close());
  await fake.clock.run(Promise.all([reading, late, early]));
});

t.test('a page has whole batches, beginning with the one that holds the offset', async (t) => {
  const { fake, client } = await filled(10);
  const batch = fake.log.batches.at(-2);
  const offset = (batch?.header.offset ?? 0) + 10;
  const page = await fake.clock.run(client.readPage({ offset, limit: 1 }));
  t.equal(page.offset, batch?.header.offset);
  t.equal(page.batches.length, page.next - page.offset);
  const { end } = fake.log;
  fake.node('n1').endMax = 500;
  fake.node('n2').endMax = 500;
  const next = await fake.clock.run(client.readPage({ offset: page.next, limit: 2 ** 40 }));
  t.equal(next.next, end, 'a node that has not come so far is no end');
  const beyond = client.readPage({ offset: end + 1, limit: 1 });
  await t.rejects(fake.clock.run(beyond), { code: 'OFFSET_BEYOND_END' });
  await t.rejects(client.readPage({ offset: -1, limit: 1 }), { code: 'OFFSET_INVALID' });
  await t.rejects(client.readPage({ offset: 0, limit: 0 }), { code: 'LIMIT_INVALID' });
  await fake.clock.run(client.close());
});

t.test('single events share small copies, and each batch has a time of its own', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const texts = numbered(300).map((text, index) => text.padEnd(index % 200, '.'));
  for (const text of texts) await fake.clock.run(client.append(text));
  const entries = await fake.clock.run(collect(client.read()));
  t.strictSame(textsOf(entries), texts);
  const headers = fake.log.batches
    .map(({ header }) => header)
    .filter(({ kind }) => kind === 'data');
  t.strictSame(
    entries.map(({ offset, time }) => [offset, time.getTime()]),
    headers.map(({ offset, timeMs }) => [offset + headerBytes, timeMs]),
  );
  t.equal(new Set(entries.map(({ time }) => time)).size, texts.length);
  const small = entries.filter(({ data }) => data.length <= 128);
  t.ok(
    small.every(({ data }) => data.buffer.byteLength <= 4096),
    'none of them keeps the page',
  );
  await fake.clock.run(client.close());
});

t.test('a read continues after the buffer of a small entry is transferred', async (t) => {
  const { fake, client } = await filled(3);
  await fake.clock.run(client.append(['first', '', 'last']));
  const transferEach = async (): Promise<string[]> => {
    const texts: string[] = [];
    for await (const { data } of client.read()) {
      const moved = structuredClone(data, { transfer: [data.buffer as ArrayBuffer] });
      texts.push(Buffer.from(moved).toString());
    }
    return texts;
  };
  t.strictSame(await fake.clock.run(transferEach()), [...numbered(3), 'first', '', 'last']);
  await fake.clock.run(client.close());
});

t.test('a small single event is aligned for a typed array', async (t) => {
  const fake = new FakeCluster(1);
  const client = clientOf(fake);
  const samples = Array.from({ length: 400 }, (_, index) => index / 3);
  for (const [index, sample] of samples.entries()) {
    const bytes = Buffer.alloc(8 + (index % 11));
    bytes.writeDoubleLE(sample);
    await fake.clock.run(client.append(bytes));
  }
  const entries = await fake.clock.run(collect(client.read()));
  t.strictSame(
    entries.map(({ data }) => new Float64Array(data.buffer, data.byteOffset, 1)[0]),
    samples,
  );
  await fake.clock.run(client.close());
});
