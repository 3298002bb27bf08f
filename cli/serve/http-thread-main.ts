/** The program of an HTTP thread of `serve`; see http-threads.ts. */
import { once } from 'node:events';
import { internal } from '../../client/internal.js';
import { PortChannel } from '../../client/transport/port-channel.js';
import { deferred } from '../../common/call-scope.js';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { NodeFacts, ThreadLink } from '../../embed/link/link.js';
import { openGateway } from '../../embed/thread/gateway-link.js';
import { logger, runThread } from '../../embed/thread/parent-thread.js';
import type { RequestHandler } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import type { FromNode } from '../../proto/port.js';
import { openStreamsSecurity } from '../../server/node/streams-security.js';
import { limitThreadGarbage } from '../shared/garbage.js';
import { deferredHandler } from './deferred-handler.js';
import type { HttpTask } from './http-threads.js';

/** How long a shutdown waits for the writes in progress. */
const drainMs = 1000;

/** Sends `done` after each of its steps: starting, listening, opening the streams, and closing them. */
async function serveHttp(task: HttpTask, link: ThreadLink, stopping: AbortSignal): Promise<void> {
  const { address, origins, usageMemory, limits, longPollMs } = task;
  limitThreadGarbage(limits.usedBytes.length);
  const [at, node] = [deferred<ListenAddress>(), deferred<NodeFacts>()];
  const channel = new PortChannel(link);
  link.listen(
    (message) => {
      if (message.type === 'listen') at.resolve(message.at);
      else if (message.type === 'ready') node.resolve(message.node);
      else channel.receive(message as FromNode);
    },
    () => channel.abandon(new LogLogError('SHUTTING_DOWN', 'the node has stopped')),
  );
  const done = (): void => link.send({ call: 0, type: 'done' });
  const security = await openStreamsSecurity(address, task.security, logger, origins, {
    usageMemory,
    onDenied: () => void Atomics.add(task.denials, 0, 1n),
  });
  const opened = deferred<RequestHandler>();
  const server = security.createServer(deferredHandler(opened.promise));
  done();

  await listen(server, await at.promise, logger);
  done();

  const streams = await openGateway(channel, await node.promise, limits, {
    logger,
    authorize: security.authorize,
    longPollMs,
  });
  opened.resolve(streams.handler(security.handlerOptions));
  done();

  if (!stopping.aborted) await once(stopping, 'abort');
  await streams[internal].drain(drainMs);
  await streams.close();
  done();
}

runThread(serveHttp);
