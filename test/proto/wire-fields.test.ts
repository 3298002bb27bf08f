/** Our conversion of decoded messages gives the results of protobufjs's own. */
import { deepStrictEqual } from 'node:assert/strict';
import protobuf from 'protobufjs/light.js';
import t from 'tap';
import { loglogSchema, peerSchema } from '../../proto/generated.js';
import { layoutOf, NumberReader, readFields, writeFields } from '../../proto/wire-fields.js';
import { fc } from '../support/seeds.js';

const scalars: Record<string, fc.Arbitrary<unknown>> = {
  uint64: fc.oneof(fc.maxSafeNat(), fc.constantFrom(0, 2 ** 32 - 1, 2 ** 32, 2 ** 53 - 1)),
  uint32: fc.nat(2 ** 32 - 1),
  fixed32: fc.nat(2 ** 32 - 1),
  int32: fc.integer(),
  bool: fc.boolean(),
  string: fc.string({ maxLength: 3 }),
  bytes: fc.uint8Array({ maxLength: 3 }).map((bytes) => Buffer.from(bytes)),
};

function anyMessage(type: protobuf.Type): fc.Arbitrary<object> {
  const fields = type.fieldsArray.map(({ name, resolvedType, repeated, type: typeName }) => {
    const value =
      resolvedType instanceof protobuf.Type
        ? anyMessage(resolvedType)
        : (scalars[typeName] ?? fc.nat(2));
    return [name, repeated ? fc.array(value, { maxLength: 2 }) : value] as const;
  });
  return fc.record(Object.fromEntries(fields), { requiredKeys: [], noNullPrototype: true });
}

function typesIn(namespace: protobuf.NamespaceBase): protobuf.Type[] {
  return namespace.nestedArray.flatMap((nested) => [
    ...(nested instanceof protobuf.Type ? [nested] : []),
    ...(nested instanceof protobuf.Namespace ? typesIn(nested) : []),
  ]);
}

const types = [loglogSchema, peerSchema].flatMap((schema) =>
  typesIn(protobuf.Root.fromJSON(schema).resolveAll() as protobuf.Root),
);

t.test('every message has the same bytes and fields', async (t) => {
  t.ok(types.length > 50);
  for (const type of types) {
    const layout = layoutOf(type, type.name);
    const property = fc.property(anyMessage(type), (fields) => {
      const bytes = Buffer.from(writeFields(layout, fields).finish());
      deepStrictEqual(bytes, Buffer.from(type.encode(fields).finish()));
      const expected = type.toObject(type.decode(bytes), { longs: Number, defaults: true });
      deepStrictEqual(readFields(layout, new NumberReader(bytes)), expected);
    });
    fc.assert(property, { numRuns: 10 });
  }
});

t.test('a varint that is too large, too long or truncated is rejected', async (t) => {
  const [type] = types.filter(({ name }) => name === 'ReadIndexRequest');
  const layout = type && layoutOf(type, type.name);
  for (const hex of [
    '088080808080808010',
    '08ffffffffffffffffff01',
    '088080808080808080808000',
    '0880',
    '08',
  ])
    t.throws(
      () => layout && readFields(layout, new NumberReader(Buffer.from(hex, 'hex'))),
      { code: 'INVALID_ARGUMENT' },
      hex,
    );
});
