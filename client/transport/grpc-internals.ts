/**
 * The private interfaces of grpc-js that the client uses, which is why its version is pinned. A grpc-js channel opens its
 * own sockets, without a deadline or a way to cancel. So the client uses the layer below it: the transport, which runs
 * gRPC calls on one given socket.
 */
// The main module registers the `dns` scheme, which the transport looks up.
import '@grpc/grpc-js';
import type { ChannelOptions } from '@grpc/grpc-js';
import type { Transport } from '@grpc/grpc-js/build/src/transport.js';
import { Http2SubchannelConnector } from '@grpc/grpc-js/build/src/transport.js';
import type { ClientHttp2Session } from 'node:http2';
import type { Socket } from 'node:net';
import { timeoutMsMax } from '../../common/call-scope.js';
import type { HostPort } from '../../common/parse/address.js';
import { batchBytesMax } from '../../proto/limits.js';
import { keepaliveMs } from '../timing.js';

export type { SubchannelCall } from '@grpc/grpc-js/build/src/subchannel-call.js';

export interface GrpcTransport extends Transport {
  readonly session: ClientHttp2Session;
}

interface Connector {
  /** Set during the handshake. */
  readonly session: ClientHttp2Session | null;
  createSession(
    connection: { socket: Socket; secure: boolean },
    address: HostPort,
    options: ChannelOptions,
  ): Promise<GrpcTransport>;
}

/** A page or an upload holds at least one whole batch; the rest is for the message around it. */
export const messageBytesMax = batchBytesMax + 2 ** 20;

const transportOptions: ChannelOptions = {
  'grpc.max_receive_message_length': messageBytesMax,
  'grpc-node.flow_control_window': 4 * 2 ** 20,
  'grpc.keepalive_time_ms': keepaliveMs,
  // On a slow link, the reply to a ping waits behind megabytes of data. The connection judges silence instead.
  'grpc.keepalive_timeout_ms': timeoutMsMax,
  'grpc.keepalive_permit_without_calls': 1,
  'grpc.enable_channelz': 0,
};

/** Performs the HTTP/2 handshake. Rejects with a string. */
export async function startTransport(
  socket: Socket,
  authority: string,
  target: HostPort,
): Promise<GrpcTransport> {
  const connector = new Http2SubchannelConnector({
    scheme: 'dns',
    path: authority,
  }) as unknown as Connector;
  const connection = { socket, secure: 'encrypted' in socket };
  const handshake = connector.createSession(connection, target, transportOptions);
  // grpc-js removes all listeners after the handshake, including the one by which Node.js enables the event `ping`.
  const hooks = (connector.session?.listeners('newListener') ?? []) as (() => void)[];
  const transport = await handshake;
  for (const hook of hooks) transport.session.on('newListener', hook);
  return transport;
}
