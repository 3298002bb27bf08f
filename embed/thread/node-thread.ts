/** The node of `Node.start` in a worker thread. */
import { MessageChannel } from 'node:worker_threads';
import { PortChannel } from '../../client/transport/port-channel.js';
import { remoteService } from '../../client/transport/remote-service.js';
import { deferred } from '../../common/call-scope.js';
import { quiet } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { NodeApi } from '../../proto/methods.js';
import type { RelayHost } from '../../proto/relay.js';
import type { NodeEvent, NodeOptions } from '../../server/index.js';
import { isolated, isolatedLogger } from '../../server/node/application-callbacks.js';
import { PortRelays } from '../../server/node/relay-port.js';
import { resolveOptions } from '../../server/settings/options.js';
import type { NodeFacts } from '../link/link.js';
import { errorIn } from '../link/link.js';
import { WorkerThread } from './worker-thread.js';

export interface NodeThread extends NodeFacts {
  readonly service: NodeApi;
  readonly relays: RelayHost;
  /** Resolves with the reason if the node had to stop by itself, for example because its disk failed. */
  readonly failed: Promise<LogLogError>;
  /** Hands leadership over, syncs and closes. Safe to call again. */
  stop(): Promise<void>;
}

/** Throws a LogLogError, and leaves nothing open then. */
export async function startNodeThread(
  given: NodeOptions,
  onEvent: (event: NodeEvent) => void,
): Promise<NodeThread> {
  // What is no option could not be sent to the thread.
  resolveOptions(given);
  const { logger = quiet, ...options } = given;
  const [calls, relayed] = [new MessageChannel(), new MessageChannel()];
  const [serving, failed] = [deferred<NodeFacts>(), deferred<LogLogError>()];
  const tell = isolated('an event listener', onEvent);
  const task = { options, port: calls.port2, relayPort: relayed.port2 };
  const thread = new WorkerThread(options.id, task, isolatedLogger(logger), (news) => {
    if (news.type === 'serving') serving.resolve(news.facts);
    else if (news.type === 'event') tell(news.event);
    else if (news.type === 'failed') failed.resolve(errorIn(news.error));
  });
  const gone = new LogLogError('SHUTTING_DOWN', 'the node has stopped');
  void thread.ended.then((problem) => serving.reject(problem ?? gone));
  const facts = await serving.promise;
  const [channel, relays] = [new PortChannel(calls.port1), new PortRelays(relayed.port1)];
  let isStopping = false;
  void thread.ended.then((problem) => {
    if (problem !== undefined && !isStopping) failed.resolve(problem);
    relays.abandon();
    channel.abandon(gone);
  });
  return {
    ...facts,
    service: remoteService(channel),
    relays,
    failed: failed.promise,
    async stop() {
      isStopping = true;
      thread.stop();
      const problem = await thread.ended;
      if (problem !== undefined) throw problem;
    },
  };
}
