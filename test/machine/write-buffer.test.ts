/** When the changes of a key-value store are written. */
import t from 'tap';
import type { CachedValue } from '../../machine/store/decoded-values.js';
import { ValueCache } from '../../machine/store/value-cache.js';
import { WriteBuffer } from '../../machine/store/write-buffer.js';

/** Each value costs 1,000 bytes, so a batch has 100 of them. */
function writer() {
  const values = new ValueCache<CachedValue>(Infinity, () => true);
  const buffer = new WriteBuffer(values, 100_000);
  const set = (key: string): void => {
    const [value, wasDirty] = ['x'.repeat(900), buffer.markDirty(key)];
    buffer.growthBytes = 0;
    buffer.account(key, values.set(key, value), value, wasDirty);
  };
  /** The number of keys that are set before the condition holds. */
  const keysUntil = (condition: 'isDue' | 'isOverdue', prefix: string): number => {
    let count = 0;
    while (!buffer[condition]) set(`${prefix}${count++}`);
    return count;
  };
  return { buffer, keysUntil };
}

t.test('new values make a batch of the usual size, and replaced ones of twice that', async (t) => {
  const { buffer, keysUntil } = writer();
  t.equal(keysUntil('isOverdue', 'a'), 200);
  buffer.beginWrite();
  t.equal(keysUntil('isDue', 'b'), 100, 'beside a write');
  buffer.endWrite();
  buffer.beginWrite();
  buffer.endWrite();
  t.equal(keysUntil('isDue', 'c'), 100, 'after a write');
  buffer.beginWrite();
  buffer.endWrite();
  t.equal(keysUntil('isDue', 'a'), 200);
  t.ok(buffer.isOverdue, 'the limit of backpressure is the same for both');
});

t.test('the new values of a failed write are due again', async (t) => {
  const { buffer, keysUntil } = writer();
  keysUntil('isDue', 'a');
  buffer.beginWrite();
  t.notOk(buffer.isDue);
  buffer.abortWrite();
  t.ok(buffer.isDue);
});
