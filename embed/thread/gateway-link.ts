/**
 * Streams in another thread of a node's process. Like an attached process, that thread keeps no stream data: it sends its
 * operations to the node's thread, with the appends of one turn of the event loop in one message.
 */
import type { MessagePort } from 'node:worker_threads';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import type { Logger } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { FromNode, ToNode } from '../../proto/port.js';
import type { ThreadLimits } from '../../streams/service/thread-limits.js';
import { threadLimits } from '../../streams/service/thread-limits.js';
import type { StreamsOptions } from '../../streams/streams-options.js';
import { Streams } from '../../streams/streams.js';
import { clientOf } from '../directory/connect.js';
import type { NodeFacts } from '../link/link.js';
import { LocalServices } from '../directory/local-services.js';
import { portLink } from '../link/port-link.js';
import { Route } from '../link/route.js';

export type { NodeFacts, ThreadLimits };
export { createThreadLimits } from '../../streams/service/thread-limits.js';

/** In the node's thread, whose `streams` must be open on the node. Returns a function that ends the link. */
export function serveGateway(
  port: MessagePort,
  facts: NodeFacts,
  streams: Streams,
  logger: Logger,
): () => void {
  const { client, host } = streams[internal].service();
  const { transport } = client.environment;
  const node = { facts, service: transport.open(facts.address).service, others: transport };
  const link = portLink<FromNode, ToNode>(port);
  const cancel = new LocalServices(node, {}, logger, host.localHandlers).serve({
    postMessage: (messages, transferred) => link.send(messages, transferred),
    on: (_event, listener) => link.listen(listener, () => undefined),
  });
  return () => {
    cancel();
    link.close();
  };
}

/** In the other thread. The streams last until they or the link are closed. */
export function openGateway(
  port: MessagePort,
  facts: NodeFacts,
  limits: ThreadLimits,
  options: StreamsOptions,
): Promise<Streams> {
  const forwarding = { ...options, replica: false, [threadLimits]: limits };
  return Streams.open(clientOver(port, facts), forwarding);
}

function clientOver(port: MessagePort, node: NodeFacts): Client {
  const link = portLink<ToNode, FromNode>(port);
  const route = new Route();
  const { channel } = route;
  route.bind(link);
  link.listen(
    (message) => route.deliver(message),
    () => route.abandon(new LogLogError('SHUTTING_DOWN', 'the node has stopped')),
  );
  return clientOf({
    id: node.id,
    owner: { node },
    isUsable: true,
    isOwner: true,
    call: (call, signal) => channel.relay(call, signal),
    channel: (address) => ({
      call: (...call) => channel.call(...call, address),
      open: (...call) => channel.open(...call, address),
    }),
    onTakeover: () => undefined,
  });
}
