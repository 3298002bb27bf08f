/** The application's side of `Node.start` with a worker thread. The node's side is in thread-main.ts. */
import { PortChannel } from '../../client/transport/port-channel.js';
import { remoteService } from '../../client/transport/remote-service.js';
import { deferred } from '../../common/call-scope.js';
import { quiet } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { FromNode, ToNode } from '../../proto/port.js';
import type { RelayHandler, RelayHost } from '../../proto/relay.js';
import type { PortRoutes } from '../../server/api/port-server.js';
import { servePort } from '../../server/api/port-server.js';
import type { NodeEvent, StartOptions } from '../../server/index.js';
import { isolated, isolatedLogger } from '../../server/node/application-callbacks.js';
import { resolveOptions } from '../../server/settings/options.js';
import type { NodeFacts, ThreadLink, ThreadMessage } from '../link/link.js';
import { errorIn } from '../link/link.js';
import type { StartedNode } from '../start-node.js';
import { WorkerThread } from './worker-thread.js';

/** What the application's thread can use of a node in another thread. */
export type NodeThread = Pick<StartedNode, 'facts' | 'service' | 'relays' | 'failed' | 'stop'>;

/** Leaves nothing open if it fails. */
export async function startNodeThread(
  given: StartOptions,
  onEvent: (event: NodeEvent) => void,
): Promise<NodeThread> {
  // Validate first, because an invalid option may be a value that cannot be sent to a thread.
  resolveOptions(given);
  const { logger = quiet, ...options } = given;
  const [ready, failed] = [deferred<NodeFacts>(), deferred<LogLogError>()];
  const emit = isolated('an event listener', onEvent);
  const thread = new WorkerThread(options.id ?? 'node', { options }, isolatedLogger(logger));
  const channel = new PortChannel(thread.link);
  const relays = relayHandlers(thread.link);
  const relayed = servePort(thread.link, relays, quiet);
  const receive = (message: ThreadMessage): void => {
    if (message.call > 0) channel.receive(message as FromNode);
    else if (message.call < 0) relayed.receive(message as ToNode);
    else if (message.type === 'ready') ready.resolve(message.node);
    else if (message.type === 'event') emit(message.event);
    else if (message.type === 'failed') failed.resolve(errorIn(message.error));
  };
  let isStopping = false;
  // The link delivers its last messages before it closes, which can be after the thread has ended.
  const closed = new Promise<void>((resolve) => thread.link.listen(receive, resolve));
  const ended = Promise.all([thread.ended, closed]).then(([problem]) => {
    const stopped = new LogLogError('SHUTTING_DOWN', 'the node has stopped');
    ready.reject(problem ?? stopped);
    if (problem !== undefined && !isStopping) failed.resolve(problem);
    relayed.close();
    channel.abandon(stopped);
    return problem;
  });
  return {
    facts: await ready.promise,
    service: remoteService(channel),
    relays,
    failed: failed.promise,
    async stop() {
      isStopping = true;
      thread.stop();
      const problem = await ended;
      if (problem !== undefined) throw problem;
    },
  };
}

/** The handlers stay in the application's thread. The node learns only the names of their services. */
function relayHandlers(link: ThreadLink): RelayHost & PortRoutes {
  const handlers = new Map<string, RelayHandler>();
  return {
    register(service, handler) {
      handlers.set(service, handler);
      link.send({ call: 0, type: 'register', service });
      return () => {
        if (handlers.get(service) !== handler) return;
        handlers.delete(service);
        link.send({ call: 0, type: 'unregister', service });
      };
    },
    async relay(call, signal) {
      const handler = handlers.get(call.service);
      // The link takes over the memory of a reply, which the handler may still use, so it gets a copy.
      if (handler !== undefined) return Buffer.from(await handler(call, signal));
      throw new LogLogError('UNAVAILABLE', `the service ${call.service} has stopped on this node`);
    },
  };
}
