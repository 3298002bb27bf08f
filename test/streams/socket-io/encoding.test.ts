/** The stored format of Socket.IO messages. */
import assert from 'node:assert/strict';
import { runInNewContext } from 'node:vm';
import t from 'tap';
import { LogLogError } from '../../../proto/errors.js';
import {
  decodeFrame,
  encodeAppend,
  encodeFrame,
  framesIn,
  messageBytesMax,
} from '../../../streams/socket-io/encoding.js';
import { fc, runs } from '../../support/seeds.js';

const envelope = { from: 'a', seq: 1 };

const roundTrip = (data: unknown): unknown =>
  Reflect.get(decodeFrame(encodeFrame({ ...envelope, data })), 'data');

const text = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.string({ unit: fc.constantFrom('\0', '0', '1', ',', '"', '\\', '\\u0000', '\ud800') }),
  fc.constantFrom('__proto__', 'toJSON', 'constructor'),
);

const { value: anyValue } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    text,
    fc.constantFrom(null, true, false),
    fc.integer(),
    fc.constantFrom(NaN, Infinity, -Infinity),
    fc.date({ noInvalidDate: true }),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.array(tie('value')),
    fc.array(fc.tuple(text, tie('value'))).map((entries) => Object.fromEntries(entries)),
  ),
}));

t.test('any JSON value with binary data, dates and infinities survives, in any batch', async () => {
  const property = fc.property(fc.array(anyValue), (values) => {
    const messages = values.map((data, seq) => ({ from: 'a', seq, data }));
    const append = encodeAppend(messages.map(encodeFrame));
    assert.deepEqual(framesIn(append).map(decodeFrame), messages);
  });
  fc.assert(property, { numRuns: runs(300, 5000) });
});

t.test('a truncated append yields whole messages or an error', async () => {
  const property = fc.property(fc.array(anyValue, { minLength: 1 }), fc.nat(), (values, cut) => {
    const frames = values.map((data) => encodeFrame({ ...envelope, data }));
    const append = encodeAppend(frames);
    let found: Buffer[] = [];
    try {
      found = framesIn(append.subarray(0, cut % append.length));
    } catch (error) {
      assert.ok(error instanceof LogLogError);
    }
    assert.deepEqual(found, frames.slice(0, found.length));
  });
  fc.assert(property, { numRuns: runs(200, 5000) });
});

t.test('version 1 has these bytes', async (t) => {
  const json = '{"from":"a","seq":1,"data":["\\u00000,2","\\u0000\\u0000x"]}';
  const stored = Buffer.from(`\x01\0\0\0\x39\0\0\0\x02${json}\x07\x08`, 'latin1');
  const message = { ...envelope, data: [Buffer.of(7, 8), '\0x'] };
  t.same(encodeAppend([encodeFrame(message)]), stored);
  t.throws(() => framesIn(Buffer.of(2)), { code: 'FORMAT_UNKNOWN', message: /upgrade LogLog/ });
});

t.test('dates and infinities have their JSON forms where earlier releases read them', async (t) => {
  const data = ['e', { at: new Date(5), max: Infinity }];
  t.strictSame(JSON.parse(encodeFrame({ ...envelope, data }).toString('utf8', 8)), {
    ...envelope,
    data: ['e', { at: '1970-01-01T00:00:00.005Z', max: null }],
    types: { data: { 1: { at: 5, max: 'Infinity' } } },
  });
});

t.test('a date stays one unless it has a JSON form of its own', async (t) => {
  class Day extends Date {
    override toJSON(): string {
      return this.toISOString().slice(0, 10);
    }
  }
  const given = [new Date(NaN), runInNewContext('new Date(7)'), new Day(0)];
  const [invalid, ...others] = roundTrip(given) as unknown[];
  t.ok(invalid instanceof Date && Number.isNaN(invalid.getTime()));
  t.strictSame(others, [new Date(7), '1970-01-01']);
});

t.test('unknown types and keys are ignored, and never reach a prototype', async (t) => {
  const types = JSON.parse('{"data":{"a":"Later","b":1,"__proto__":{"valueOf":1}}}') as object;
  const { from, seq, ...rest } = decodeFrame(encodeFrame({ ...envelope, data: { a: 1 }, types }));
  t.strictSame([{ from, seq }, rest], [envelope, { data: { a: 1 } }]);
  t.type(Reflect.get({}, 'valueOf'), 'function');
});

t.test('other values are converted as for a client', async (t) => {
  const { buffer } = Uint8Array.of(1, 2, 3, 4);
  t.strictSame(roundTrip([buffer, new DataView(buffer, 1, 2), { toJSON: () => Buffer.of(9) }]), [
    Buffer.of(1, 2, 3, 4),
    Buffer.of(2, 3),
    Buffer.of(9),
  ]);
  const values = [undefined, { a: undefined, f() {} }, Object('s'), new Map(), { toJSON: String }];
  t.strictSame(roundTrip(values), JSON.parse(JSON.stringify(values)));
});

t.test('what cannot be stored is rejected with the reason', async (t) => {
  const circular: unknown[] = [];
  circular.push(circular, circular);
  t.throws(() => roundTrip(circular), { code: 'INVALID_ARGUMENT', message: /circular/ });
  t.throws(() => roundTrip(1n), { code: 'INVALID_ARGUMENT', message: /BigInt/ });
  t.throws(() => roundTrip(new Blob([])), { code: 'INVALID_ARGUMENT', message: /Blob/ });
  t.throws(() => roundTrip(Buffer.alloc(messageBytesMax)), { code: 'ENTRY_TOO_LARGE' });
});
