/**
 * The messages of loglog.proto as the plain types of service.ts. Chains are hexadecimal in TypeScript and
 * bytes on the wire; an absent text is empty on the wire.
 */
import { chainBytes } from './batch-layout.js';
import { errorFromWire, errorToWire, leaderFromWire, leaderToWire } from './error-codec.js';
import type { MessageParts } from './message-parts.js';
import type * as Wire from './messages.js';
import { message, schema, withoutEmpty } from './schema.js';
import type { InLineage } from './lineage.js';
import type {
  EndReply,
  Page,
  StagedBody,
  StageHello,
  StageReply,
  TailRequest,
  WriteBatch,
  WriteHello,
  WriteReply,
} from './service.js';
import type { NodeAddress, NodeStatus, Role } from './node-status.js';
import type { Codec } from './wire.js';
import { bytesToHex, hexToBytes, malformed, required, WireEnum } from './wire.js';

/** What a client sends on a stream of batches or bodies: the hello first, and only then. */
export type UploadRequest<Hello, Message> =
  | { readonly type: 'hello'; readonly hello: Hello }
  | { readonly type: 'message'; readonly message: Message };

/** What a client sends on a tail stream: the start first, and only then. */
export type TailMessage =
  | {
      readonly type: 'start';
      readonly request: TailRequest;
      /** Credits that come with it. */
      readonly pages?: number;
    }
  | { readonly type: 'credits'; readonly pages: number };

function helloFromWire({ versions, ...hello }: Wire.StageHello): StageHello {
  return {
    ...withoutEmpty(hello, ['clusterId', 'producer']),
    versions: required(versions, 'the range of versions'),
  };
}

/** 0 means data. */
const batchKinds = { data: 1, fence: 4, unknown: undefined } as const;

function batchKindFromWire(value: number): WriteBatch['kind'] {
  if (value === 0 || value === batchKinds.data) return 'data';
  return value === batchKinds.fence ? 'fence' : 'unknown';
}

const wireWriteRequest = message('WriteRequest');
const wireWriteBatch = schema.submessageInParts<Wire.WriteRequest, 'batch'>(
  'WriteRequest',
  'batch',
);

export const writeRequest: Codec<UploadRequest<WriteHello, WriteBatch>> = {
  ...encodedInParts((request) =>
    request.type === 'hello'
      ? [wireWriteRequest.encode({ hello: request.hello }), nothing]
      : wireWriteBatch({ ...request.message, kind: batchKinds[request.message.kind] }),
  ),
  decode(bytes) {
    const { hello, batch } = wireWriteRequest.decode(bytes);
    if (hello !== undefined)
      return { type: 'hello', hello: { ...helloFromWire(hello), epoch: hello.epoch } };
    if (batch === undefined) throw malformed('write request is empty');
    return { type: 'message', message: { ...batch, kind: batchKindFromWire(batch.kind) } };
  },
};

const nothing = Buffer.alloc(0);

function encodedInParts<Value>(encodeInParts: (value: Value) => MessageParts) {
  return { encodeInParts, encode: (value: Value) => Buffer.concat(encodeInParts(value)) };
}

const wireStageRequest = message('StageRequest');
const wireStagedBody = schema.submessageInParts<Wire.StageRequest, 'body'>('StageRequest', 'body');

export const stageRequest: Codec<UploadRequest<StageHello, StagedBody>> = {
  ...encodedInParts((request) =>
    request.type === 'hello'
      ? [wireStageRequest.encode({ hello: request.hello }), nothing]
      : wireStagedBody(request.message),
  ),
  decode(bytes) {
    const { hello, body } = wireStageRequest.decode(bytes);
    if (hello !== undefined) return { type: 'hello', hello: helloFromWire(hello) };
    if (body === undefined) throw malformed('stage request is empty');
    return { type: 'message', message: body };
  },
};

const wireTailRequest = message('TailRequest');

export const tailMessage: Codec<TailMessage> = {
  encode(message) {
    if (message.type === 'credits') return wireTailRequest.encode({ credits: message.pages });
    return wireTailRequest.encode({ start: { ...message.request, credits: message.pages } });
  },
  decode(bytes) {
    const { start, credits } = wireTailRequest.decode(bytes);
    if (start === undefined) return { type: 'credits', pages: credits ?? 0 };
    const { credits: pages, ...rest } = start;
    const request = withoutEmpty(rest, ['clusterId']);
    return { type: 'start', request, ...(pages > 0 && { pages }) };
  },
};

export const nodeFromWire = (node: Wire.NodeAddress): NodeAddress =>
  withoutEmpty(node, ['address']);

export const readReply = pageCodec('ReadResponse');
export const tailReply = pageCodec('TailResponse');

function pageCodec(name: 'ReadResponse' | 'TailResponse'): Codec<Page> {
  const { encodeInParts, decode } = schema.messageInParts<Wire.Messages[typeof name]>(name);
  return { ...encodedInParts(encodeInParts), decode: (bytes) => withLineage(decode(bytes)) };
}

const wireEndReply = message('EndResponse');

export const endReply: Codec<EndReply> = {
  ...wireEndReply,
  decode: (bytes) => withLineage(wireEndReply.decode(bytes)),
};

/** Every node that a client accepts sends the field, which is optional in the .proto file. */
function withLineage<Reply extends Partial<InLineage>>(reply: Reply): Reply & InLineage {
  return Object.assign(reply, { lineage: reply.lineage ?? 0 });
}

const wireWriteReply = message('WriteResponse');

export const writeReply: Codec<WriteReply> = {
  encode(reply) {
    switch (reply.type) {
      case 'welcome':
        return wireWriteReply.encode({ welcome: reply });
      case 'acknowledged':
        return wireWriteReply.encode({ acknowledged: { items: reply.acknowledgements } });
      case 'rejected': {
        const { sequence } = reply;
        return wireWriteReply.encode({ rejected: { sequence, error: errorToWire(reply.error) } });
      }
    }
  },
  decode(bytes) {
    const { welcome, acknowledged, rejected } = wireWriteReply.decode(bytes);
    if (welcome !== undefined) {
      const { last, ...rest } = welcome;
      return { type: 'welcome', ...rest, ...(last !== null && { last }) };
    }
    if (acknowledged !== undefined) {
      return { type: 'acknowledged', acknowledgements: acknowledged.items };
    }
    if (rejected === undefined) throw malformed('write response is empty');
    const error = errorFromWire(required(rejected.error, 'the error'));
    return { type: 'rejected', sequence: rejected.sequence, error };
  },
};

const wireStageReply = message('StageResponse');

export const stageReply: Codec<StageReply> = {
  encode(reply) {
    switch (reply.type) {
      case 'welcome': {
        const leader = leaderToWire(reply.leader.leader, reply.leader.term);
        return wireStageReply.encode({ welcome: { ...reply, leader } });
      }
      case 'leader':
        return wireStageReply.encode({
          leader: leaderToWire(reply.change.leader, reply.change.term),
        });
      case 'missing':
        return wireStageReply.encode({ missing: { sequences: reply.sequences } });
    }
  },
  decode(bytes) {
    const { welcome, leader, missing } = wireStageReply.decode(bytes);
    if (welcome !== undefined) {
      const change = leaderFromWire(required(welcome.leader, 'the leader'));
      return { type: 'welcome', ...welcome, leader: change };
    }
    if (leader !== undefined) return { type: 'leader', change: leaderFromWire(leader) };
    if (missing !== undefined) return { type: 'missing', sequences: missing.sequences };
    throw malformed('stage response is empty');
  },
};

const wireStatusReply = message('StatusResponse');

const roles = new WireEnum<Role>(['follower', 'candidate', 'leader']);

export const statusReply: Codec<NodeStatus> = {
  encode: (status) =>
    wireStatusReply.encode({
      ...status,
      role: roles.encode(status.role),
      leader: leaderToWire(status.leader.leader, status.leader.term),
      chain: hexToBytes(status.chain, chainBytes, 'the chain value'),
    }),
  decode(bytes) {
    const status = withLineage(wireStatusReply.decode(bytes));
    return {
      ...status,
      versions: required(status.versions, 'the range of versions'),
      role: roleFromWire(status.role),
      leader: leaderFromWire(required(status.leader, 'the leader')),
      chain: bytesToHex(status.chain, chainBytes, 'the chain value'),
      nodes: status.nodes.map(nodeFromWire),
      staged: required(status.staged, 'the counters of staged uploads'),
      repairs: required(status.repairs, 'the counters of repairs'),
    };
  },
};

function roleFromWire(value: number): Role {
  const role = roles.decode(value);
  if (role === undefined) throw malformed(`unknown role ${value}`);
  return role;
}
