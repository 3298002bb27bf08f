/**
 * Streams in another thread of a node's process. Like an attached process, that thread keeps no stream data: it sends its
 * operations to the node's thread, with the appends of one turn of the event loop in one message.
 */
import { internal } from '../../client/internal.js';
import type { PortChannel } from '../../client/transport/port-channel.js';
import type { Logger } from '../../common/logger.js';
import type { GivenOptions } from '../../streams/open-streams.js';
import type { ThreadLimits } from '../../streams/service/thread-limits.js';
import { Streams } from '../../streams/streams.js';
import { clientOf } from '../directory/connect.js';
import { LocalServices } from '../directory/local-services.js';
import type { NodeFacts } from '../link/link.js';

export type { ThreadLimits };
export { createThreadLimits } from '../../streams/service/thread-limits.js';

/** Runs in the node's thread, whose `streams` must be open on the node. */
export function gatewayServices(facts: NodeFacts, streams: Streams, logger: Logger): LocalServices {
  const { client, host } = streams[internal].service();
  const { transport } = client.environment;
  const node = { facts, service: transport.open(facts.address).service, others: transport };
  return new LocalServices(node, {}, logger, host.localHandlers);
}

/** Runs in the other thread. The streams work until they or the link are closed. */
export function openGateway(
  channel: PortChannel,
  node: NodeFacts,
  threadLimits: ThreadLimits,
  options: GivenOptions,
): Promise<Streams> {
  const client = clientOf({
    id: node.id,
    owner: { node },
    isUsable: true,
    isOwner: true,
    route: channel,
    call: (call, signal) => channel.relay(call, signal),
    channel: (address) => ({
      call: (...call) => channel.call(...call, address),
      open: (...call) => channel.open(...call, address),
    }),
    onTakeover: () => undefined,
  });
  return Streams[internal](client, { ...options, replica: false }, { threadLimits });
}
