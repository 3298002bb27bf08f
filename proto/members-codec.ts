/** The requests of operators as the bytes of loglog.proto. */
import { nodeFromWire } from './client-codec.js';
import { chosen, message, messageWithOptional } from './schema.js';
import type { ChangeMembersReply, ChangeMembersRequest } from './service.js';
import type { Codec } from './wire.js';

const wireRequest = messageWithOptional('ChangeMembersRequest', ['clusterId']);
const wireReply = message('ChangeMembersResponse');

export const changeMembersRequest: Codec<ChangeMembersRequest> = {
  encode: ({ change, clusterId }) => wireRequest.encode({ clusterId, [change.type]: change }),
  decode(bytes) {
    const { clusterId, ...oneof } = wireRequest.decode(bytes);
    const change = chosen(oneof, 'the membership change');
    return { change, ...(clusterId !== undefined && { clusterId }) };
  },
};

export const changeMembersReply: Codec<ChangeMembersReply> = {
  encode: wireReply.encode,
  decode(bytes) {
    const { nodes, commitOffset } = wireReply.decode(bytes);
    return { nodes: nodes.map(nodeFromWire), commitOffset };
  },
};
