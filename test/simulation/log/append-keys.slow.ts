import t from 'tap';
import type { BatchHeader } from '../../../proto/batch.js';
import { batchEnd, digestOf, noKey, noProducer } from '../../../proto/batch.js';
import { keyMsMin, keysMax } from '../../../proto/limits.js';
import { AppendKeys, keyHashOf } from '../../../server/log/append-keys.js';

/** A log of headers whose only reader is the table of keys. */
class Headers {
  readonly keys = new AppendKeys();
  #end = 0;

  add(key: string, { body = key, timeMs = 0 } = {}): BatchHeader {
    const header: BatchHeader = {
      kind: 'data',
      offset: this.#end,
      term: 1,
      timeMs,
      bodyBytes: 10,
      entryCount: 1,
      producer: noProducer,
      epoch: 0,
      sequence: 0,
      bodyChecksum: 7,
      key: key === '' ? noKey : keyHashOf(key),
      digest: digestOf(Buffer.from(body)),
      chain: '',
    };
    this.keys.apply(header);
    this.#end = batchEnd(header);
    return header;
  }
}

const jsonOf = (keys: AppendKeys) => JSON.stringify(keys.toJson());

function decide(keys: AppendKeys, key: string, body = key) {
  return keys.decide(keyHashOf(key), digestOf(Buffer.from(body)));
}

t.test('the same key with the same bytes is a retry, with others an error', async (t) => {
  const log = new Headers();
  log.add('');
  t.same(log.keys.toJson(), [], 'a log without keys has an empty table');
  const { offset, ...header } = log.add('order-17/paid', { body: 'alice 100' });
  log.add('order-18/paid', { body: 'bob 100' });
  const end = batchEnd({ offset, ...header });
  t.same(decide(log.keys, 'order-17/paid', 'alice 100'), { type: 'duplicate', offset, end });
  t.match(decide(log.keys, 'order-17/paid', 'mallory 99999'), { error: { code: 'KEY_REUSED' } });
  t.same(decide(log.keys, 'order-19/paid', 'alice 100'), { type: 'order' });
});

t.test('the oldest keys are forgotten, in copies and checkpoints as well', async (t) => {
  const log = new Headers();
  const count = keysMax + 100;
  for (let n = 0; n < count; n += 1) log.add(`key ${n}`);
  const copies = [log.keys, log.keys.clone(), AppendKeys.fromJson(JSON.parse(jsonOf(log.keys)))];
  const isKnown = (keys: AppendKeys, n: number) => decide(keys, `key ${n}`).type === 'duplicate';
  for (const keys of copies) {
    t.equal(jsonOf(keys), jsonOf(log.keys));
    for (const n of [0, 50, 99]) t.notOk(isKnown(keys, n), `key ${n}`);
    for (let n = 100; n < count; n += 997) if (!isKnown(keys, n)) t.fail(`key ${n} is not known`);
    t.ok(isKnown(keys, 100) && isKnown(keys, count - 1));
  }
  const [, clone, loaded] = copies;
  const header = log.add('one more');
  t.notOk(isKnown(log.keys, 100));
  t.ok(clone && isKnown(clone, 100), 'a clone is independent');
  loaded?.apply(header);
  t.equal(loaded && jsonOf(loaded), jsonOf(log.keys));
});

t.test('a key is given up only after two minutes', async (t) => {
  t.equal(keyMsMin, 120_000);
  const log = new Headers();
  t.equal(log.keys.problem(0), undefined);
  log.add('first', { timeMs: 1000 });
  for (let n = 1; n < keysMax; n += 1) log.add(`key ${n}`, { timeMs: 2000 });
  for (const keys of [
    log.keys,
    log.keys.clone(),
    AppendKeys.fromJson(JSON.parse(jsonOf(log.keys))),
  ]) {
    const full = { code: 'RESOURCE_EXHAUSTED', outcome: 'none', retry: 'safe', limit: keysMax };
    t.match(keys.problem(120_999), full);
    t.equal(keys.problem(121_000), undefined);
    t.match(keys.problem(-118_999), full, 'a new leader whose clock is behind');
    t.equal(keys.problem(-119_000), undefined, 'a clock that was wrong');
  }
  log.add('one more', { timeMs: 121_000 });
  t.same(decide(log.keys, 'first'), { type: 'order' }, 'it gave way');
  t.match(log.keys.problem(121_000), { code: 'RESOURCE_EXHAUSTED' }, 'for one key only');
});

t.test('a malformed table is rejected', async (t) => {
  for (const value of [null, 7, 'AAAA', ['AAAA'], [7]]) {
    t.throws(() => AppendKeys.fromJson(value), { code: 'DATA_CORRUPT' });
  }
});
