import t from 'tap';
import { farExceeds } from '../../common/json-length.js';
import { LogLogError } from '../../proto/errors.js';
import { nonJsonValues } from '../support/non-json-values.js';
import { fc } from '../support/seeds.js';

t.test('a value is far too large only if its JSON text is', async (t) => {
  const values = fc.anything(nonJsonValues);
  const holds = (value: unknown) => !farExceeds([value], JSON.stringify([value]).length / 4);
  t.doesNotThrow(() => fc.assert(fc.property(values, holds), { numRuns: 1000 }));
});

t.test('text, elements, bytes and shared references count', async (t) => {
  let doubled: unknown = [];
  for (let level = 0; level < 60; level += 1) doubled = { left: doubled, right: doubled };
  const large = ['a'.repeat(500), Array(500), { bytes: Buffer.alloc(500) }, doubled];
  for (const value of large) t.ok(farExceeds(value, 100));
});

t.test('a cycle and a toJSON method are left to the encoder', async (t) => {
  const cycle: unknown[] = ['a'.repeat(100)];
  cycle.push(cycle, cycle);
  t.notOk(farExceeds(cycle, 100));
  t.notOk(farExceeds({ text: 'a'.repeat(500), toJSON: () => 1 }, 100));
});

t.test('no getter runs, and a Proxy is asked only for what the encoder reads', async (t) => {
  const reads: PropertyKey[] = [];
  const settings = new Proxy({ port: 1 }, { get: (_, key) => void reads.push(key) });
  const value = {
    settings,
    get id() {
      return reads.push('id');
    },
  };
  t.notOk(farExceeds(value, 100));
  t.same(reads, ['toJSON']);
});

t.test('an error omits megabytes of quoted text', async (t) => {
  const { message } = new LogLogError('UNKNOWN_NODE', `no node ${'a'.repeat(2 ** 25)}`);
  t.equal(message, 'no node …');
});
