import t from 'tap';
import type { BatchHeader } from '../../../proto/batch.js';
import { candidatesMax } from '../../../server/replica/write/staging-pool.js';
import { batchBytes, bodyBytes, cost, headerOf, staging, upload } from './staging.js';

const ignore = () => {};

t.test('a reference finds the body that was staged for it', (t) => {
  const { pool } = staging();
  const client = pool.client(ignore);
  const [one, two] = [upload(1), upload(2)];
  t.equal(client.stage(one), 'staged');
  t.equal(client.stage(two), 'staged');
  t.same(pool.match(headerOf(two)), { type: 'matched', body: two.body });
  t.same(pool.match(headerOf(upload(3))), { type: 'missing' });
  t.end();
});

t.test('a repeated reference finds the body again', (t) => {
  const { pool } = staging();
  const client = pool.client(ignore);
  client.stage(upload(1));
  t.equal(pool.match(headerOf(upload(1))).type, 'matched');
  t.equal(pool.match(headerOf(upload(1))).type, 'matched');
  t.equal(pool.match(headerOf(upload(1), 5000)).type, 'matched', 'also at another offset');
  t.equal(pool.counters.heldBytes, cost);
  t.end();
});

t.test('a body matches only a header with its digest, checksum and length', (t) => {
  const header = headerOf(upload(1));
  const others: BatchHeader[] = [
    { ...header, bodyBytes: header.bodyBytes + 1 },
    { ...header, bodyChecksum: header.bodyChecksum ^ 1 },
    { ...header, digest: header.chain },
  ];
  for (const other of others) {
    const { pool } = staging();
    pool.client(ignore).stage(upload(1));
    t.same(pool.match(other), { type: 'mismatched' });
  }
  const { pool } = staging();
  pool.client(ignore).stage(upload(1));
  t.same(pool.match({ ...header, producer: '00000000000000bb' }), { type: 'missing' });
  t.same(pool.match({ ...header, epoch: 97 }), { type: 'missing' });
  t.end();
});

t.test('a body with another digest is dropped and counted', (t) => {
  const { pool } = staging();
  pool.client(ignore).stage(upload(1, 7));
  pool.client(ignore).stage(upload(1, 8));
  t.same(pool.match(headerOf(upload(1, 9))), { type: 'mismatched' });
  t.match(pool.counters, { mismatched: 2, heldBytes: 0 });
  t.same(pool.match(headerOf(upload(1, 7))), { type: 'missing' });
  t.end();
});

t.test('a few different bodies under one producer id are all kept', (t) => {
  const { pool } = staging();
  const stagings = Array.from({ length: candidatesMax + 1 }, (_, i) =>
    pool.client(ignore).stage(upload(1, i)),
  );
  t.same(stagings.slice(0, candidatesMax), Array(candidatesMax).fill('staged'));
  t.equal(stagings[candidatesMax], 'dropped');
  t.match(pool.counters, { mismatched: 1, heldBatches: candidatesMax });
  const second = upload(1, 1);
  t.same(pool.match(headerOf(second)), { type: 'matched', body: second.body });
  t.end();
});

t.test('the same body is kept once, even if several clients upload it', (t) => {
  const { pool, clock } = staging();
  const client = pool.client(ignore);
  client.stage(upload(1));
  clock.advance(900);
  t.equal(client.stage(upload(1)), 'staged');
  t.equal(pool.client(ignore).stage(upload(1)), 'staged');
  t.match(pool.counters, { heldBatches: 1, heldBytes: cost, stagedBatches: 1 });
  clock.advance(900);
  pool.expire();
  t.equal(pool.counters.heldBatches, 1, 'and its time begins again');
  t.end();
});

t.test('unnamed bodies expire, held ones do not', (t) => {
  const { pool, clock } = staging();
  const client = pool.client(ignore);
  client.stage(upload(1));
  client.stage(upload(2));
  pool.match(headerOf(upload(2)));
  clock.advance(500);
  client.stage(upload(3));
  clock.advance(500);
  pool.expire();
  t.equal(pool.counters.expired, 0, 'not before its time');
  clock.advance(1);
  pool.expire();
  t.match(pool.counters, { expired: 1, heldBatches: 2 });
  t.equal(pool.match(headerOf(upload(1))).type, 'missing');
  t.equal(pool.match(headerOf(upload(3))).type, 'matched');
  t.end();
});

t.test('held bodies are dropped when their batches are committed', (t) => {
  const { pool } = staging();
  const client = pool.client(ignore);
  for (const sequence of [1, 2, 3]) {
    client.stage(upload(sequence));
    pool.match(headerOf(upload(sequence)));
  }
  pool.committed(3 * batchBytes - 1);
  t.equal(pool.counters.heldBatches, 2, 'a batch that is not all committed is kept');
  pool.committed(3 * batchBytes);
  t.equal(pool.counters.heldBatches, 1);
  pool.committed(1_000_000);
  t.equal(pool.counters.heldBytes, 0);
  t.end();
});

t.test('after a truncation, bodies can be matched again', (t) => {
  const { pool, clock } = staging();
  const client = pool.client(ignore);
  for (const sequence of [1, 2, 3]) {
    client.stage(upload(sequence));
    pool.match(headerOf(upload(sequence)));
  }
  clock.advance(5000);
  pool.truncated(2 * batchBytes);
  pool.expire();
  t.equal(pool.counters.expired, 0, 'their time begins again');
  t.equal(pool.match(headerOf(upload(2), 4000)).type, 'matched');
  pool.committed(2 * batchBytes);
  t.equal(pool.counters.heldBatches, 2, 'the first one was released');
  clock.advance(1001);
  pool.expire();
  t.match(pool.counters, { expired: 1, heldBatches: 1 }, 'nothing asked for the third one');
  t.end();
});

t.test('everything is counted', (t) => {
  const { pool } = staging();
  const client = pool.client(ignore);
  client.stage(upload(1));
  client.stage(upload(2));
  pool.match(headerOf(upload(1)));
  pool.missed();
  pool.inlined(headerOf(upload(3, 3, 20)));
  pool.inlined(headerOf(upload(4, 4, 30)));
  t.same(pool.counters, {
    stagedBatches: 2,
    matchedBatches: 1,
    matchedBytes: bodyBytes,
    inlinedBatches: 2,
    inlinedBytes: 50,
    missing: 1,
    mismatched: 0,
    expired: 0,
    heldBatches: 2,
    heldBytes: 2 * cost,
  });
  t.end();
});

t.test('a small body does not keep its message in memory', (t) => {
  const { pool } = staging();
  const message = Buffer.alloc(1_000_000, 5);
  const body = message.subarray(1000, 1000 + bodyBytes);
  const staged = { ...upload(1, 5), body };
  pool.client(ignore).stage(staged);
  const match = pool.match(headerOf(staged));
  t.ok(match.type === 'matched' && match.body.equals(body));
  t.ok(match.type === 'matched' && match.body.buffer.byteLength === bodyBytes);
  t.end();
});
