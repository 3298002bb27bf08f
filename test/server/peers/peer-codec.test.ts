import { deepStrictEqual } from 'node:assert/strict';
import { seededRandom } from '../../../testing/seeded-random.js';
import { mutated } from '../../system/fuzz/mutations.js';
import { fc, runs } from '../../support/seeds.js';
import { fileURLToPath } from 'node:url';
import protobuf from 'protobufjs';
import t from 'tap';
import { LogLogError } from '../../../proto/errors.js';
import { headerBytes } from '../../../proto/limits.js';
import type { Item, PeerMessage } from '../../../server/peers/peer-messages.js';
import type { PeerHello } from '../../../server/peers/peer-codec.js';
import {
  decodePeerHello,
  decodePeerMessage,
  encodePeerHello,
  encodePeerMessage,
  mismatch,
} from '../../../server/peers/peer-codec.js';
import { decodeAny, decodeEnvelope } from '../../../server/peers/peer-envelope.js';
import { peerVersions } from '../../../server/raft/types.js';
import { packageVersion } from '../../../proto/generated.js';

const integer = fc.maxSafeNat();
const text = fc.string({ unit: 'grapheme' });
const bytes = (constraints: fc.IntArrayConstraints) =>
  fc.uint8Array(constraints).map((array) => Buffer.from(array));
const exactly = (length: number) => bytes({ minLength: length, maxLength: length });
/** Ordinary objects, some without the optional fields. */
const record = <Fields extends object, Key extends keyof Fields = keyof Fields>(
  fields: { [Name in keyof Fields]: fc.Arbitrary<Fields[Name]> },
  requiredKeys = Object.keys(fields) as Key[],
) => fc.record<Fields, Key>(fields, { requiredKeys, noNullPrototype: true });
const termStart = record({ term: integer, startOffset: integer });

const item: fc.Arbitrary<Item> = record(
  { headerBytes: exactly(headerBytes), body: bytes({ maxLength: 400 }) },
  ['headerBytes'],
);
const items = fc.array(item, { maxLength: 8 });

/** Every kind of message, by its name; `requiredKeys` keeps the optional fields optional. */
const keyedEnds = fc.array(record({ key: fc.string(), term: integer, end: integer }));
const kinds: { [Type in PeerMessage['type']]: fc.Arbitrary<object> } = {
  voteRequest: record({
    preVote: fc.boolean(),
    lastTerm: integer,
    endOffset: integer,
    transfer: fc.boolean(),
  }),
  time: record(
    {
      wallMs: integer,
      lateLeader: record({ term: integer, replaceable: fc.boolean() }),
      sizes: record({ machines: fc.array(record({ cursor: fc.string(), bytes: integer })) }),
    },
    ['wallMs'],
  ),
  voteReply: record({ preVote: fc.boolean(), granted: fc.boolean() }),
  append: record(
    {
      prevOffset: integer,
      prevTerm: integer,
      prevChain: exactly(32).map((chain) => chain.toString('hex')),
      commitOffset: integer,
      items,
    },
    ['prevOffset', 'prevTerm', 'commitOffset', 'items'],
  ),
  appendReply: record(
    {
      matchOffset: integer,
      rejection: record({
        prevOffset: integer,
        endOffset: integer,
        terms: fc.array(termStart),
      }),
    },
    ['matchOffset'],
  ),
  base: record({ offset: integer, lastTerm: integer, chain: fc.string() }),
  baseRequest: record({ offset: integer, position: integer }),
  baseReply: record({
    offset: integer,
    position: integer,
    length: integer,
    piece: bytes({ maxLength: 400 }),
  }),
  heartbeat: record({ commitOffset: integer, round: integer, offeredOffset: integer }, [
    'commitOffset',
    'round',
  ]),
  heartbeatReply: record({ round: integer, durableOffset: integer }, ['round']),
  timeoutNow: fc.constant({}),
  readIndexRequest: record({ id: integer }),
  readIndexReply: record({ id: integer, offset: integer }, ['id']),
  bodyRequest: record({ offsets: fc.array(integer) }),
  bodies: record({ items }),
  repairRequest: record({ id: integer, offset: integer, bytesMax: integer }),
  repairReply: record({ id: integer, items, lost: fc.boolean() }),
  sampleRequest: record({ id: integer, length: integer }),
  sample: record({ id: integer, padding: bytes({ maxLength: 400 }) }),
  cutRequest: record(
    { id: integer, step: fc.string(), ends: keyedEnds, holdMs: integer, archive: fc.string() },
    ['id', 'step', 'ends'],
  ),
  cutReply: record({ id: integer, ends: keyedEnds }),
  admitted: record({ incarnation: integer }),
  superseded: record({ incarnation: integer }),
};
const message = fc.oneof(
  ...Object.entries(kinds).map(([type, fields]) =>
    fc.tuple(integer, fields).map(([term, rest]) => ({ ...rest, type, term }) as PeerMessage),
  ),
);

/** Decoding either works or throws INVALID_ARGUMENT. */
function isHandled(decode: (bytes: Buffer) => unknown, input: Buffer): boolean {
  try {
    decode(input);
    return true;
  } catch (error) {
    return error instanceof LogLogError && error.code === 'INVALID_ARGUMENT';
  }
}

t.test('every message is decoded as it was encoded', async () => {
  fc.assert(
    fc.property(message, (sent) =>
      deepStrictEqual(decodePeerMessage(encodePeerMessage(sent)), sent),
    ),
    { numRuns: 1000 },
  );
});

t.test('messages framed by hand equal those that protobufjs encodes', async (t) => {
  const file = fileURLToPath(new URL('../../../proto/loglog/peer/v1/peer.proto', import.meta.url));
  const type = protobuf.loadSync(file).lookupType('loglog.peer.v1.PeerMessage');
  const header = Buffer.alloc(headerBytes, 1);
  const body = Buffer.alloc(20_000, 3);
  const sent: readonly Item[] = [
    { headerBytes: header },
    { headerBytes: header, body: Buffer.alloc(0) },
    { headerBytes: header, body },
  ];
  const wireItems = [{ header }, { header, body: Buffer.alloc(0) }, { header, body }];
  const head = { prevOffset: 2 ** 53 - 1, prevTerm: 2, commitOffset: 3 };
  const append = encodePeerMessage({ type: 'append', term: 9, ...head, items: sent });
  const expected = type.encode({ term: 9, append: { ...head, items: wireItems } }).finish();
  t.ok(append.equals(expected));
  const bodies = encodePeerMessage({ type: 'bodies', term: 9, items: sent });
  t.ok(bodies.equals(type.encode({ term: 9, bodies: { items: wireItems } }).finish()));
  const id = 2 ** 53 - 1;
  const repair = encodePeerMessage({ type: 'repairReply', term: 9, id, items: sent, lost: false });
  t.ok(repair.equals(type.encode({ term: 9, repairReply: { id, items: wireItems } }).finish()));
});

t.test('a decoded body is a view of the received bytes', async (t) => {
  const header = Buffer.alloc(headerBytes);
  const body = Buffer.from('the body');
  const sent: PeerMessage = {
    type: 'bodies',
    term: 1,
    items: [{ headerBytes: header, body }],
  };
  const received = encodePeerMessage(sent);
  const decoded = decodePeerMessage(received);
  const [first] = decoded.type === 'bodies' ? decoded.items : [];
  received.fill('x', received.length - body.length);
  t.equal(first?.body?.toString(), 'xxxxxxxx');
});

t.test('a hello is decoded as it was encoded, and no other message is one', async (t) => {
  const hello: fc.Arbitrary<PeerHello> = record({
    versionMin: fc.nat(2 ** 32 - 1),
    versionMax: fc.nat(2 ** 32 - 1),
    clusterId: text,
    lineage: integer,
    nodeId: text,
    clientAddress: text,
    peerAddress: text,
    incarnation: integer,
    process: integer,
    startTerm: integer,
    term: integer,
    durableOffset: fc.option(integer),
    committed: record({ lastTerm: integer, endOffset: integer }),
  });
  fc.assert(
    fc.property(hello, (sent) => deepStrictEqual(decodePeerHello(encodePeerHello(sent)), sent)),
  );
  const other = encodePeerMessage({ type: 'timeoutNow', term: 1 });
  t.throws(() => decodePeerHello(other), { code: 'INVALID_ARGUMENT' });
});

t.test('malformed bytes are rejected with INVALID_ARGUMENT', async (t) => {
  fc.assert(
    fc.property(bytes({ maxLength: 300 }), (input) => isHandled(decodePeerMessage, input)),
    { numRuns: 5000 },
  );
  const damaged = record({
    message,
    cut: fc.nat(),
    at: fc.nat(),
    flip: fc.integer({ min: 1, max: 255 }),
  });
  fc.assert(
    fc.property(damaged, ({ message: sent, cut, at, flip }) => {
      const input = encodePeerMessage(sent);
      const short = input.subarray(0, cut % (input.length + 1));
      const position = at % Math.max(input.length, 1);
      if (input.length > 0) input.writeUInt8(input.readUInt8(position) ^ flip, position);
      return isHandled(decodePeerMessage, input) && isHandled(decodePeerMessage, short);
    }),
    { numRuns: 3000 },
  );
  t.throws(() => decodePeerMessage(Buffer.alloc(0)), { code: 'INVALID_ARGUMENT' });
  t.throws(() => decodePeerMessage(encodePeerHello(someHello)), { code: 'INVALID_ARGUMENT' });
});

const someHello: PeerHello = {
  versionMin: peerVersions.min,
  versionMax: peerVersions.max,
  clusterId: 'c',
  lineage: 1,
  nodeId: 'n',
  clientAddress: '',
  peerAddress: '',
  incarnation: 0,
  process: 0,
  startTerm: 0,
  term: 0,
  durableOffset: 0,
};

t.test('a peer of another protocol version is refused with both releases', async (t) => {
  const { min, max } = peerVersions;
  const own = { ...someHello, nodeId: 'own', clientAddress: () => '', state: () => someHello };
  const problem = (version: number, release?: string): string | undefined =>
    mismatch(
      { ...someHello, versionMin: version, versionMax: version, ...(release && { release }) },
      own,
    );
  const remedy = `own runs ${packageVersion}; stop all nodes, and start them with the later release`;
  t.equal(min, max, 'a release speaks one version');
  t.equal(problem(max, packageVersion), undefined);
  t.match(problem(min - 1, '0.13.0'), `n runs LogLog 0.13.0, ${remedy}`);
  t.match(problem(max + 1, '99.0.0'), `n runs LogLog 99.0.0, ${remedy}`);
  t.match(problem(min - 2), `n runs an earlier release, ${remedy}`);
});

t.test('headers and chains of a wrong length are rejected', async (t) => {
  const head = { prevOffset: 0, prevTerm: 0, commitOffset: 0 };
  const append = (fields: object) => () =>
    encodePeerMessage({ type: 'append', term: 1, ...head, items: [], ...fields });
  const shortHeader = { headerBytes: Buffer.alloc(headerBytes - 1), body: Buffer.alloc(1) };
  t.throws(append({ items: [shortHeader] }), { message: /header must have 160 bytes, got 159/ });
  t.throws(append({ prevChain: 'zz' }), { message: /chain value/ });
  t.throws(append({ prevOffset: 2 ** 53 }), { message: /prevOffset must be an integer/ });
});

t.test('a message with some changed bytes is decoded or rejected', async () => {
  fc.assert(
    fc.property(message, fc.nat(), (sent, seed) =>
      isHandled(decodePeerMessage, mutated(encodePeerMessage(sent), seededRandom(seed))),
    ),
    { numRuns: runs(2_000, 100_000) },
  );
});

t.test("the envelope's shortcut agrees with protobufjs, also on changed bytes", async () => {
  const outcome = (decode: (bytes: Buffer) => unknown, input: Buffer) => {
    try {
      return decode(input);
    } catch (error) {
      return String(error);
    }
  };
  const terms = fc.oneof(fc.nat(200), fc.nat(2 ** 29));
  fc.assert(
    fc.property(message, terms, fc.nat(), (sent, term, seed) => {
      const encoded = encodePeerMessage({ ...sent, term });
      deepStrictEqual(decodePeerMessage(encoded), { ...sent, term });
      for (const input of [encoded, mutated(encoded, seededRandom(seed))])
        deepStrictEqual(outcome(decodeEnvelope, input), outcome(decodeAny, input));
    }),
    { numRuns: runs(1_000, 100_000) },
  );
});
