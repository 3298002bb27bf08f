import { deepStrictEqual } from 'node:assert/strict';
import { fc } from '../support/seeds.js';
import t from 'tap';
import { errorFromGrpc, statusFromError } from '../../proto/grpc.js';
import { loglogMethods } from '../../proto/methods.js';
import type { ErrorCode, ErrorExtras, Outcome, Retry } from '../../proto/errors.js';
import { errorCodes, LogLogError } from '../../proto/errors.js';
import { serviceError } from './service-error.js';
import * as codec from '../../proto/client-codec.js';
import { errorDetail } from '../../proto/error-codec.js';
import type { StagedBody, StageReply, WriteBatch, WriteReply } from '../../proto/service.js';
import type { NodeStatus, StagedCounters } from '../../proto/node-status.js';
import type { Codec } from '../../proto/wire.js';

const integer = fc.maxSafeNat();
const uint32 = fc.nat(2 ** 32 - 1);
const text = fc.string({ unit: 'grapheme', maxLength: 200 });
const name = fc.string({ unit: 'grapheme', minLength: 1 });
const bytes = (constraints: fc.IntArrayConstraints) =>
  fc.uint8Array(constraints).map((array) => Buffer.from(array));
const hex = (byteCount: number) =>
  bytes({ minLength: byteCount, maxLength: byteCount }).map((buffer) => buffer.toString('hex'));

/** Ordinary objects; `optional` fields are there or not. */
const record = <Needed extends object, Optional extends object = object>(
  needed: { [Name in keyof Needed]: fc.Arbitrary<Needed[Name]> },
  optional?: { [Name in keyof Optional]: fc.Arbitrary<Optional[Name]> },
): fc.Arbitrary<Needed & Partial<Optional>> =>
  fc.record({ ...needed, ...optional } as { [name: string]: fc.Arbitrary<unknown> }, {
    requiredKeys: Object.keys(needed),
    noNullPrototype: true,
  }) as fc.Arbitrary<Needed & Partial<Optional>>;

const clusterId = { clusterId: name };
const hint = record({ id: name }, { address: name });
const leaderChange = record({ term: integer }, { leader: hint });
const error = fc
  .tuple(
    fc.constantFrom(...(Object.keys(errorCodes) as ErrorCode[])),
    text,
    record<ErrorExtras, ErrorExtras>(
      { outcome: fc.constantFrom<Outcome>('none', 'unknown') },
      {
        retry: fc.constantFrom<Retry>('safe', 'may-duplicate', 'no'),
        leader: hint,
        firstOffset: integer,
        end: integer,
        limit: integer,
      },
    ),
  )
  .map(([code, message, extras]) => new LogLogError(code, message, extras));

const retention = record(
  {},
  { retainBytes: integer, retainAgeMs: integer, archiveRetainAgeMs: integer },
);
const few = <Item>(item: fc.Arbitrary<Item>) => fc.array(item, { maxLength: 2 });
const logInfo = record(
  {
    name,
    key: name,
    state: fc.constantFrom('creating', 'ready', 'moving'),
    replicaCount: uint32,
    nodes: few(name),
    replicas: few(
      record(
        { node: name, running: fc.boolean(), firstOffset: integer, commitOffset: integer },
        { address: name, problem: name },
      ),
    ),
    retention,
  },
  { id: name, leader: name, owner: name },
);
const logList = record({
  logs: few(logInfo),
  nodes: few(record({ id: name, reachable: fc.boolean(), services: few(name) }, { address: name })),
  unregistered: few(record({ name, key: name, node: name })),
});
const logChange = fc.oneof(
  record(
    { type: fc.constant('create'), name },
    { replicaCount: uint32, nodes: fc.tuple(name), retention, owner: name },
  ),
  record({ type: fc.constant('move'), key: name, nodes: few(name) }),
  record({ type: fc.constant('retain'), key: name, retention }),
  record({ type: fc.constant('delete'), key: name }, { owner: name }),
  record({ type: fc.constant('adopt'), key: name }, { replaces: name }),
);

const versions = record({ min: uint32, max: uint32 });
const identity = { versions, session: integer };
const writeHello = record({ ...identity, epoch: integer }, { producer: name, ...clusterId });
const stageHello = record(identity, { producer: name, ...clusterId });
const batch: fc.Arbitrary<WriteBatch> = record(
  {
    kind: fc.constantFrom<WriteBatch['kind']>('data', 'fence'),
    sequence: integer,
    stagedAt: fc.array(text),
    body: bytes({ maxLength: 500 }),
  },
  { expect: integer, token: bytes({ maxLength: 64 }), checksum: uint32 },
);
const stagedBody: fc.Arbitrary<StagedBody> = record({
  epoch: integer,
  sequence: integer,
  body: bytes({ maxLength: 500 }),
});

const counterNames = [
  ...['stagedBatches', 'matchedBatches', 'matchedBytes', 'inlinedBatches', 'inlinedBytes'],
  ...['missing', 'mismatched', 'expired', 'heldBatches', 'heldBytes'],
];
const staged = record(
  Object.fromEntries(counterNames.map((counter) => [counter, integer])),
) as fc.Arbitrary<object> as fc.Arbitrary<StagedCounters>;

const nodeStatus: fc.Arbitrary<NodeStatus> = record({
  versions,
  version: text,
  clusterId: text,
  nodeId: text,
  processId: uint32,
  role: fc.constantFrom('follower', 'candidate', 'leader'),
  term: integer,
  leader: leaderChange,
  firstOffset: integer,
  durableOffset: integer,
  commitOffset: integer,
  lineage: integer,
  endOffset: integer,
  chain: hex(32),
  dataEnd: integer,
  residentBytes: integer,
  cpuMicros: integer,
  peerBytesSent: integer,
  clusterVersion: uint32,
  nodes: fc.array(record({ id: name, votes: fc.boolean() }, { address: name })),
  staged,
  incarnation: integer,
  admitted: fc.boolean(),
  repairs: record({ ranges: integer, bytes: integer }),
});

const acknowledgement = record({ sequence: integer, offset: integer, end: integer });
const welcome = {
  type: fc.constant('welcome' as const),
  version: uint32,
  clusterId: text,
  nodeId: text,
};
const writeReply: fc.Arbitrary<WriteReply> = fc.oneof(
  record({ ...welcome, epoch: integer }, { last: acknowledgement }),
  record({
    type: fc.constant('acknowledged' as const),
    acknowledgements: fc.array(acknowledgement),
  }),
  record({ type: fc.constant('rejected' as const), sequence: integer, error }),
);
const stageReply: fc.Arbitrary<StageReply> = fc.oneof(
  record({ ...welcome, leader: leaderChange }),
  record({ type: fc.constant('leader' as const), change: leaderChange }),
  record({ type: fc.constant('missing' as const), sequences: fc.array(integer) }),
);
const page = record({
  offset: integer,
  next: integer,
  commitOffset: integer,
  lineage: integer,
  batches: bytes({ maxLength: 500 }),
});

/** A codec with values that it has to carry. */
interface Carried {
  readonly codec: {
    readonly encode: (value: never) => Buffer;
    readonly decode: (bytes: Buffer) => unknown;
  };
  readonly values: fc.Arbitrary<unknown>;
}
const carried = <Value>(codec: Codec<Value>, values: fc.Arbitrary<Value>): Carried => ({
  codec,
  values,
});

const range = { offset: integer, limit: uint32 };
const all: Record<string, Carried> = {
  appendRequest: carried(
    loglogMethods.append.request,
    record(
      { entries: fc.array(bytes({ maxLength: 100 })) },
      {
        expect: integer,
        expectPosition: text,
        token: bytes({ maxLength: 64 }),
        key: name,
        ...clusterId,
      },
    ),
  ),
  appendReply: carried(
    loglogMethods.append.reply,
    record({
      offset: integer,
      end: integer,
      entryOffsets: fc.array(integer),
      existing: fc.boolean(),
      proof: text,
    }),
  ),
  writeHello: carried(
    codec.writeRequest,
    writeHello.map((hello) => ({ type: 'hello' as const, hello })),
  ),
  writeBatch: carried(
    codec.writeRequest,
    batch.map((message) => ({ type: 'message' as const, message })),
  ),
  writeReply: carried(codec.writeReply, writeReply),
  stageHello: carried(
    codec.stageRequest,
    stageHello.map((hello) => ({ type: 'hello' as const, hello })),
  ),
  stagedBody: carried(
    codec.stageRequest,
    stagedBody.map((message) => ({ type: 'message' as const, message })),
  ),
  stageReply: carried(codec.stageReply, stageReply),
  readRequest: carried(loglogMethods.read.request, record({ ...range, waitMs: uint32 }, clusterId)),
  readReply: carried(codec.readReply, page),
  tailReply: carried(codec.tailReply, page),
  tailStart: carried(
    codec.tailMessage,
    record(
      { type: fc.constant('start' as const), request: record(range, clusterId) },
      { pages: fc.integer({ min: 1, max: 2 ** 32 - 1 }) },
    ),
  ),
  tailCredits: carried(
    codec.tailMessage,
    record({ type: fc.constant('credits' as const), pages: uint32 }),
  ),
  endRequest: carried(loglogMethods.end.request, record({ linearizable: fc.boolean() }, clusterId)),
  endReply: carried(
    loglogMethods.end.reply,
    record({ end: integer, dataEnd: integer, lineage: integer, position: text }),
  ),
  statusRequest: carried(loglogMethods.status.request, record({}, { padding: name, ...clusterId })),
  statusReply: carried(codec.statusReply, nodeStatus),
  transferRequest: carried(loglogMethods.transfer.request, record({}, { to: name, ...clusterId })),
  listLogsReply: carried(loglogMethods.listLogs.reply, logList),
  changeLogsRequest: carried(
    loglogMethods.changeLogs.request,
    record({ change: logChange }, clusterId),
  ),
  changeLogsReply: carried(loglogMethods.changeLogs.reply, record({}, { log: logInfo })),
  transferReply: carried(loglogMethods.transfer.reply, record({ leader: text, term: integer })),
  errorDetail: carried(errorDetail, error),
};

for (const [title, { codec, values }] of Object.entries(all)) {
  t.test(`${title} is what it was after the wire`, async () => {
    fc.assert(
      fc.property(values, (value) => {
        deepStrictEqual(plain(codec.decode(codec.encode(value as never))), plain(value));
      }),
    );
  });

  t.test(`malformed bytes of ${title} are an INVALID_ARGUMENT and never a crash`, async (t) => {
    const isHandled = (input: Buffer) => {
      try {
        codec.decode(input);
        return true;
      } catch (caught) {
        return caught instanceof LogLogError && caught.code === 'INVALID_ARGUMENT';
      }
    };
    const spoil = { value: values, at: fc.nat(), flip: fc.integer({ min: 1, max: 255 }) };
    fc.assert(fc.property(bytes({ maxLength: 200 }), isHandled), { numRuns: 500 });
    fc.assert(
      fc.property(fc.record(spoil), ({ value, at, flip }) => {
        const input = codec.encode(value as never);
        if (input.length === 0) return true;
        const position = at % input.length;
        const handled = isHandled(input.subarray(0, position));
        input.writeUInt8(input.readUInt8(position) ^ flip, position);
        return handled && isHandled(input);
      }),
    );
    t.throws(() => codec.decode(Buffer.from([0x0a, 0xff])), { code: 'INVALID_ARGUMENT' });
  });
}

/** Errors are compared by what they say: their stacks differ. */
function plain(value: unknown): unknown {
  if (Buffer.isBuffer(value) || typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(plain);
  const message = value instanceof Error ? { message: value.message } : {};
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return { ...message, ...Object.fromEntries(fields.map(([key, field]) => [key, plain(field)])) };
}

const body = Buffer.from('the body');
const sentBatch = {
  type: 'message',
  message: { kind: 'data', sequence: 2, stagedAt: ['n1', 'n2'], body },
} as const;
const sentBody = { type: 'message', message: { epoch: 1, sequence: 2, body } } as const;
const sentPage = { offset: 1, next: 2, commitOffset: 3, lineage: 1, batches: body };

t.test('a body is the last field, and is decoded without a copy', async (t) => {
  const encodedBatch = codec.writeRequest.encode(sentBatch);
  const encodedBody = codec.stageRequest.encode(sentBody);
  const encodedPage = codec.readReply.encode(sentPage);
  for (const encoded of [encodedBatch, encodedBody, encodedPage]) {
    t.strictSame(encoded.subarray(encoded.length - body.length), body);
    encoded.fill('x', encoded.length - body.length);
  }
  for (const again of [
    codec.writeRequest.decode(encodedBatch),
    codec.stageRequest.decode(encodedBody),
  ]) {
    t.equal(again.type === 'message' && again.message.body.toString(), 'xxxxxxxx');
  }
  t.equal(codec.readReply.decode(encodedPage).batches.toString(), 'xxxxxxxx');
});

t.test('a body or a page is copied once, into the frame of gRPC', async (t) => {
  t.equal(codec.readReply.encodeInParts?.(sentPage)[1], body);
  t.equal(codec.writeRequest.encodeInParts?.(sentBatch)[1], body);
  t.equal(codec.stageRequest.encodeInParts?.(sentBody)[1], body);
  const { tail, write, stage } = loglogMethods;
  for (const [serialized, encoded] of [
    [tail.responseSerialize(sentPage), codec.tailReply.encode(sentPage)],
    [write.requestSerialize(sentBatch), codec.writeRequest.encode(sentBatch)],
    [stage.requestSerialize(sentBody), codec.stageRequest.encode(sentBody)],
  ] as const) {
    const framed = Buffer.alloc(5 + serialized.length);
    t.equal(serialized.copy(framed, 5), encoded.length);
    t.strictSame(framed.subarray(5), encoded);
    t.equal(serialized.byteLength, encoded.length);
  }
});

t.test('a batch of a kind that only a later version knows is still a batch', async (t) => {
  const bytes = codec.writeRequest.encode({
    type: 'message',
    message: { ...sentBatch.message, kind: 'fence' },
  });
  // Field 2 is the batch, whose field 2 is the kind: 4 for a fence.
  const at = bytes.indexOf(Buffer.from([0x10, 4]));
  bytes.writeUInt8(99, at + 1);
  t.match(codec.writeRequest.decode(bytes), { message: { kind: 'unknown', sequence: 2 } });
  bytes.writeUInt8(0, at + 1);
  t.match(codec.writeRequest.decode(bytes), { message: { kind: 'data' } }, 'none means data');
});

t.test('an integer out of range is rejected, not truncated', async (t) => {
  const request = { offset: 0, limit: 1, waitMs: 0 };
  for (const bad of [-1, 0.5, NaN, Infinity, 2 ** 32]) {
    t.throws(() => loglogMethods.read.request.encode({ ...request, limit: bad }), {
      code: 'INVALID_ARGUMENT',
      message: /^ReadRequest\.limit must be an integer from 0 to 4294967295/,
    });
  }
  t.throws(() => loglogMethods.read.request.encode({ ...request, offset: 2 ** 53 }), {
    message: /^ReadRequest\.offset must be an integer from 0 to 9007199254740991/,
  });
  const reply = { offset: 0, end: 0, existing: false, proof: '' };
  t.throws(() => loglogMethods.append.reply.encode({ ...reply, entryOffsets: [1, -1] }), {
    message: /^AppendResponse\.entryOffsets/,
  });
  t.throws(() => loglogMethods.read.request.decode(Buffer.from('0880808080808080' + '10', 'hex')), {
    message: /^ReadRequest\.offset/,
  });
});

t.test('an error keeps all its properties over gRPC', async () => {
  fc.assert(
    fc.property(error, (sent) => {
      const failure = serviceError(statusFromError(sent));
      deepStrictEqual(plain(errorFromGrpc(failure, 'unknown')), plain(sent));
    }),
  );
});
