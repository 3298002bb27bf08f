import type { Logger } from '../common/logger.js';
import { checkOptions, optionTypes } from '../common/option-types.js';
import { defaultClientPort } from '../common/parse/host-lists.js';
import {
  backgroundTimers,
  emitWarning,
  processName,
  systemClock,
  systemMemoryLimit,
  systemRandom,
} from '../common/system.js';
import { loadTracing } from '../common/tracing.js';
import { parseAddresses } from './arguments.js';
import { checkedTokenSource } from './transport/bearer-token.js';
import type { Client } from './client.js';
import { createTracedClient } from './traced-client.js';
import type { ClientIdentity } from './transport/grpc-transport.js';
import type { CallOptions } from '../common/call-scope.js';
import { callOptionTypes } from '../common/call-scope.js';

/** Options of `connect`. */
export interface ConnectOptions extends CallOptions, ClientIdentity {
  /** The expected cluster ID. If it is set, the client refuses any other cluster. */
  readonly clusterId?: string;
  /** Logger for connections and leader changes, such as a pino logger. By default, nothing is logged. */
  readonly logger?: Logger;
}

/**
 * Connects to a cluster. `cluster` has the `host:port` addresses of one or more nodes, in an array or separated by
 * commas. With `secret`, the port defaults to 7609. Rejects with UNAVAILABLE if no node replies within `timeoutMs`
 * (10 s by default).
 *
 * ```js
 * import { connect } from '@loglog/loglog';
 *
 * const client = await connect('localhost:7600', { timeoutMs: 5000 });
 * await client.append('hello');
 * await client.close();
 * ```
 */
export async function connect(
  cluster: string | readonly string[],
  options: ConnectOptions = {},
): Promise<Client> {
  checkOptions('connect', options, {
    clusterId: optionTypes.text,
    logger: optionTypes.object,
    tls: optionTypes.object,
    secret: optionTypes.text,
    token: optionTypes.token,
    ...callOptionTypes,
  });
  const { clusterId, logger, tls, secret, token, ...call } = options;
  await loadTracing();
  const { openGrpcTransport } = await import('./transport/grpc-transport.js');
  const client = createTracedClient({
    transport: await openGrpcTransport(
      {
        secret,
        ...(tls !== undefined && { tls }),
        ...(token !== undefined && { token: checkedTokenSource(token) }),
      },
      process.env,
    ),
    clock: systemClock,
    backgroundTimers,
    emitWarning,
    processName: processName(),
    memoryLimitBytes: systemMemoryLimit(),
    random: systemRandom,
    seeds: parseAddresses(cluster, secret === undefined ? undefined : defaultClientPort),
    ...(clusterId !== undefined && { clusterId }),
    ...(logger !== undefined && { logger }),
  });
  try {
    await client.ready(call);
    return client;
  } catch (error) {
    await client.close();
    throw error;
  }
}
