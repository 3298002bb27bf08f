import t from 'tap';
import type { Stored } from '../../cli/shared/receipts.js';
import { Receipts } from '../../cli/shared/receipts.js';
import type { Outcome } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';

const acknowledged = (offset: number) =>
  Promise.resolve({ offsets: [offset], end: offset + 1, position: '' });

function failed(outcome: Outcome) {
  const durable = Promise.reject(new LogLogError('DEADLINE', 'too late', { outcome }));
  durable.catch(() => {});
  return durable;
}

function collect() {
  const reported: number[] = [];
  const receipts = new Receipts(async ({ offsets }) => {
    reported.push(...offsets);
  });
  return { reported, receipts };
}

t.test('acknowledgements are reported in the order of the entries', async (t) => {
  const { reported, receipts } = collect();
  let acknowledge: (stored: Stored) => void = () => {};
  receipts.add(new Promise((resolve) => (acknowledge = resolve)), 1, 1);
  receipts.add(acknowledged(2), 1, 1);
  await new Promise((resolve) => setImmediate(resolve));
  t.same(reported, []);
  t.equal(receipts.pending, 2);
  acknowledge({ offsets: [1], end: 2, position: '' });
  await receipts.settled();
  t.same(reported, [1, 2]);
  t.equal(receipts.count, 2);
});

t.test('nothing is reported after a failure', async (t) => {
  const { reported, receipts } = collect();
  for (const ticket of [acknowledged(1), failed('none'), failed('none')])
    receipts.add(ticket, 1, 1);
  await t.rejects(receipts.settled(), { code: 'DEADLINE', outcome: 'none' });
  t.same(reported, [1]);
  t.equal(receipts.failed, true);
});

t.test('if a later entry may be in the log, the outcome is unknown', async (t) => {
  for (const later of [acknowledged(3), failed('unknown')]) {
    const { reported, receipts } = collect();
    receipts.add(failed('none'), 1, 1);
    receipts.add(later, 1, 1);
    await t.rejects(receipts.settled(), { code: 'DEADLINE', outcome: 'unknown' });
    t.same(reported, []);
  }
});

t.test('an error while reporting is thrown', async (t) => {
  const receipts = new Receipts(async () => {
    throw new Error('the disk of the output is full');
  });
  receipts.add(acknowledged(1), 1, 1);
  await t.rejects(receipts.pendingBelow(1), /full/);
  await t.rejects(receipts.settled(), /full/);
});

t.test('a full window opens when its oldest append is reported', async (t) => {
  const { reported, receipts } = collect();
  receipts.add(Promise.resolve({ offsets: [1, 2, 3], end: 4, position: '' }), 3, 3);
  receipts.add(new Promise(() => {}), 2, 2);
  await receipts.pendingBelow(4);
  t.same(reported, [1, 2, 3]);
  t.same([receipts.pending, receipts.count], [2, 5]);
});
