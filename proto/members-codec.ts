/** The requests of operators as the bytes of loglog.proto. */
import { nodeFromWire, nodeToWire } from './client-codec.js';
import type { WireNode } from './client-codec.js';
import { present, schema } from './error-codec.js';
import type { ChangeMembersReply, ChangeMembersRequest, MemberChange } from './service.js';
import type { Codec } from './wire.js';
import { malformed } from './wire.js';

type WireMemberChange = {
  readonly [Type in MemberChange['type']]?: Omit<Extract<MemberChange, { type: Type }>, 'type'>;
};
const wireChangeMembers = schema.message<WireMemberChange & { readonly clusterId: string }>(
  'ChangeMembersRequest',
);

export const changeMembersRequest: Codec<ChangeMembersRequest> = {
  encode: ({ change: { type, ...fields }, clusterId = '' }) =>
    wireChangeMembers.encode({ clusterId, [type]: fields }),
  decode(bytes) {
    const { clusterId, ...change } = wireChangeMembers.decode(bytes);
    const [wanted] = Object.entries(change);
    if (wanted === undefined) throw malformed('the membership change is missing or unknown');
    const [type, fields] = wanted;
    return { change: { type, ...fields } as MemberChange, ...present('clusterId', clusterId) };
  },
};
const wireChangeMembersReply = schema.message<{
  readonly nodes: readonly WireNode[];
  readonly commitOffset: number;
}>('ChangeMembersResponse');

export const changeMembersReply: Codec<ChangeMembersReply> = {
  encode: ({ nodes, ...rest }) =>
    wireChangeMembersReply.encode({ nodes: nodes.map(nodeToWire), ...rest }),
  decode(bytes) {
    const { nodes, ...rest } = wireChangeMembersReply.decode(bytes);
    return { nodes: nodes.map(nodeFromWire), ...rest };
  },
};
