import type { Test } from 'tap';
import t from 'tap';
import type { BatchHeader } from '../../../proto/batch.js';
import { batchEnd, digestOf, noKey, noProducer } from '../../../proto/batch.js';
import {
  producerBatchesMax,
  producerNameMsMin,
  producerNamesMax,
  producersMax,
} from '../../../proto/limits.js';
import type { Verdict } from '../../../server/log/producers.js';
import { producerIdOf, Producers } from '../../../server/log/producers.js';

const id = (n: number) => n.toString(16).padStart(16, '0');
const alice = id(0xa11ce);
const digest = digestOf(Buffer.from('the body'));
const otherDigest = digestOf(Buffer.from('another body'));

/** A log of headers whose only reader is a producer table. */
class Headers {
  readonly producers = new Producers();
  #end = 0;

  add(fields: Partial<BatchHeader>): BatchHeader {
    const header: BatchHeader = {
      kind: 'data',
      offset: this.#end,
      term: 1,
      timeMs: 0,
      bodyBytes: 10,
      entryCount: 1,
      producer: alice,
      epoch: 0,
      sequence: 1,
      bodyChecksum: 7,
      key: noKey,
      digest,
      chain: '',
      ...fields,
    };
    this.producers.apply(header);
    this.#end = batchEnd(header);
    return header;
  }

  /** Begins a session and returns its epoch. */
  open(producer = alice, session = 1000, isNamed = false): number {
    const entryCount = isNamed ? 1 : 0;
    return this.add({ kind: 'open', producer, sequence: session, entryCount }).offset;
  }

  decide(epoch: number, sequence: number, more: { producer?: string; digest?: string } = {}) {
    return this.producers.decide({ producer: alice, epoch, sequence, digest, ...more });
  }
}

const jsonOf = (producers: Producers) => JSON.stringify(producers.toJson());

const order: Verdict = { type: 'order' };

function rejected(t: Test, verdict: Verdict, code: string, outcome: string, names?: string): void {
  const error = { code, outcome, ...(names !== undefined && { message: names }) };
  t.match(verdict, { type: 'reject', error });
}

t.test('the id of a producer follows from its name, or from its session', async (t) => {
  t.equal(
    producerIdOf({ producer: 'billing', session: 1 }),
    digestOf(Buffer.from('producer billing')).slice(0, 16),
  );
  t.equal(producerIdOf({ session: 17 }), digestOf(Buffer.from('session 17')).slice(0, 16));
});

t.test('an unknown producer is rejected as expired, whatever its sequence', async (t) => {
  const log = new Headers();
  for (const sequence of [1, 2, 2 ** 53 - 1]) {
    rejected(t, log.decide(0, sequence), 'PRODUCER_EXPIRED', 'unknown');
  }
});

t.test('a new session fences the one before it', async (t) => {
  const log = new Headers();
  log.add({ producer: noProducer });
  const older = log.open(alice, 1);
  log.add({ epoch: older, sequence: 1 });
  const newer = log.open(alice, 2);
  rejected(t, log.decide(older, 2), 'EPOCH_FENCED', 'unknown', String(newer));
  t.same(log.decide(newer, 1), order, 'sequences start again');
  rejected(t, log.decide(newer + 1, 1), 'PRODUCER_EXPIRED', 'unknown');
});

t.test('the newest batch is remembered across sessions', async (t) => {
  const log = new Headers();
  const first = log.open(alice, 1);
  t.equal(log.producers.find(alice)?.last, null);
  const header = log.add({ epoch: first, sequence: 7 });
  const last = { sequence: 7, offset: header.offset, end: batchEnd(header) };
  t.same(log.producers.find(alice)?.last, last);
  log.open(alice, 2);
  log.open(alice, 3);
  t.same(log.producers.find(alice)?.last, last);
});

t.test('a batch that the log has skipped was rejected before', async (t) => {
  const log = new Headers();
  const epoch = log.open();
  t.same(log.decide(epoch, 5), order, 'the first four were rejected');
  log.add({ epoch, sequence: 5 });
  t.same(log.decide(epoch, 3), { type: 'skipped' });
  t.same(log.decide(epoch, 6), order);
  t.same(log.decide(epoch, 9), order);
});

t.test('a retry returns the place of the original, by its digest', async (t) => {
  const log = new Headers();
  const epoch = log.open();
  const first = log.add({ epoch, sequence: 1 });
  const second = log.add({ epoch, sequence: 2, kind: 'fence', digest: otherDigest });
  const duplicate = (header: BatchHeader) => ({
    type: 'duplicate',
    offset: header.offset,
    end: batchEnd(header),
  });
  t.same(log.decide(epoch, 1), duplicate(first));
  t.same(log.decide(epoch, 2, { digest: otherDigest }), duplicate(second));
  const reused = log.decide(epoch, 1, { digest: otherDigest });
  rejected(t, reused, 'SEQUENCE_REUSED', 'none', 'other bytes');
});

t.test('for batches older than the remembered ones the outcome is unknown', async (t) => {
  const log = new Headers();
  const epoch = log.open();
  const headers = Array.from({ length: producerBatchesMax + 2 }, (_, i) =>
    log.add({ epoch, sequence: i + 1 }),
  );
  for (const { sequence } of headers) {
    const verdict = log.decide(epoch, sequence);
    if (sequence <= 2) rejected(t, verdict, 'SEQUENCE_REUSED', 'unknown', 'unknown');
    else t.match(verdict, { type: 'duplicate', offset: headers[sequence - 1]?.offset });
  }
});

t.test('the least recent producer is forgotten first', async (t) => {
  const log = new Headers();
  const epochs = Array.from({ length: producersMax }, (_, i) => log.open(id(i + 1)));
  log.add({ producer: id(1), epoch: epochs[0] ?? 0, sequence: 1 });
  t.equal(log.producers.count, producersMax);
  log.open(id(producersMax + 1));
  t.equal(log.producers.count, producersMax);
  const next = (n: number) => log.decide(epochs[n - 1] ?? 0, 2, { producer: id(n) });
  rejected(t, next(2), 'PRODUCER_EXPIRED', 'unknown');
  t.same(next(1), order);
  t.same(next(3), order);
});

t.test('clients that come and go push out no producer with a name', async (t) => {
  const log = new Headers();
  const epoch = log.open(alice, 1, true);
  for (let n = 1; n <= producersMax + 10; n += 1) log.open(id(n));
  t.equal(log.producers.count, producersMax + 1);
  t.same(log.decide(epoch, 1), order);
});

t.test('a name is given up only for another one, 40 days after its last batch', async (t) => {
  const log = new Headers();
  const epoch = log.open(alice, 1, true);
  const header = log.add({ epoch, timeMs: 1000 });
  for (let n = 2; n <= producerNamesMax; n += 1) {
    if (log.producers.nameProblem(1000) !== undefined) t.fail(`no room for name ${n}`);
    log.add({ kind: 'open', producer: id(n), timeMs: 1000 });
  }
  const daysMs = 40 * 24 * 60 * 60 * 1000;
  t.equal(producerNameMsMin, daysMs);
  const saved = Producers.fromJson(JSON.parse(jsonOf(log.producers)));
  for (const producers of [log.producers, saved]) {
    const full = { code: 'RESOURCE_EXHAUSTED', outcome: 'none', retry: 'no', limit: 32_768 };
    t.match(producers.nameProblem(1000 + daysMs - 1), full);
    t.equal(producers.nameProblem(1000 + daysMs), undefined);
  }
  t.match(log.decide(epoch, 1), { type: 'duplicate', offset: header.offset });
  log.open(id(producerNamesMax + 1), 1, true);
  t.equal(log.producers.count, producerNamesMax);
  rejected(t, log.decide(epoch, 2), 'PRODUCER_EXPIRED', 'unknown');
});

t.test('copies, checkpoints and replays forget the same producers', async (t) => {
  const log = new Headers();
  const epochs = Array.from({ length: producersMax }, (_, i) => log.open(id(i + 1)));
  for (let n = producersMax; n > 0; n -= 3) {
    log.add({ producer: id(n), epoch: epochs[n - 1] ?? 0, sequence: 1 });
  }
  log.open(alice, 1, true);
  const copies = [log.producers.clone(), Producers.fromJson(JSON.parse(jsonOf(log.producers)))];
  for (let n = 1; n <= 100; n += 1) {
    const opened = log.add({
      kind: 'open',
      producer: id(10 * producersMax + n),
      entryCount: n % 2,
    });
    for (const copy of copies) copy.apply(opened);
  }
  for (const copy of copies) t.equal(jsonOf(copy), jsonOf(log.producers));
});

t.test('a clone is independent', async (t) => {
  const log = new Headers();
  const epoch = log.open();
  log.add({ epoch, sequence: 1 });
  const before = jsonOf(log.producers);
  const clone = log.producers.clone();
  log.add({ epoch, sequence: 2 });
  t.equal(jsonOf(clone), before);
  t.same(clone.decide({ producer: alice, epoch, sequence: 2, digest: otherDigest }), order);
});

t.test('batches without a producer leave the table unchanged', async (t) => {
  const log = new Headers();
  log.add({ kind: 'noop', producer: noProducer });
  log.add({ producer: noProducer, sequence: 0 });
  t.equal(log.producers.count, 0);
});

t.test('a log that breaks the sequence rules fails an assertion', async (t) => {
  const log = new Headers();
  const epoch = log.open();
  log.add({ epoch, sequence: 4 });
  t.throws(() => log.add({ epoch, sequence: 4 }), { code: 'INTERNAL' });
  t.throws(() => log.add({ epoch: epoch + 1, sequence: 5 }), { code: 'INTERNAL' });
  t.throws(() => log.add({ producer: id(5), sequence: 1 }), { code: 'INTERNAL' });
});

t.test('a malformed table is rejected', async (t) => {
  const good = [alice, 1, 96, false, 5000, [1, 200, 300], 'A'.repeat(43).padEnd(44, '=')];
  const withValue = (at: number, value: unknown) => [good.with(at, value as never)];
  const wrong = [
    null,
    {},
    [[alice]],
    withValue(0, 1),
    withValue(2, -1),
    withValue(3, 'yes'),
    withValue(4, -1),
    withValue(5, null),
    withValue(5, ['x']),
    withValue(6, null),
    withValue(6, 'AAAA'),
  ];
  for (const value of wrong) {
    t.throws(() => Producers.fromJson(value), { code: 'DATA_CORRUPT' }, JSON.stringify(value));
  }
  t.equal(jsonOf(Producers.fromJson([good])), JSON.stringify([good]));
});
