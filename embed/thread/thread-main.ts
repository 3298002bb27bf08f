/** The program of a node's worker thread. It loads the rest on demand, because a contender that loses needs little. */
import { parentPort, workerData } from 'node:worker_threads';
import { Scope, untilAborted } from '../../common/call-scope.js';
import { systemClock } from '../../common/system.js';
import { noteTermination } from '../../common/termination.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { plainError } from '../link/link.js';
import { portLink } from '../link/port-link.js';
import { explainMissingModule } from './incomplete-package.js';
import { threadLogger } from './thread-logger.js';
import type {
  FromThread,
  NodeTask,
  OwnerTask,
  StopRequest,
  ThreadData,
} from './thread-messages.js';

const logger = threadLogger(tell);

function tell(message: FromThread): void {
  parentPort?.postMessage(message);
}

const running = new Scope(systemClock, 'the thread', {});

parentPort?.on('message', ({ isTerminating }: StopRequest) => {
  if (isTerminating) noteTermination();
  running.abort(new LogLogError('SHUTTING_DOWN', 'the node has stopped'));
});

async function runNode({ options, port, relayPort }: NodeTask): Promise<void> {
  const { ServerNode } = await import('../../server/node/node.js');
  const { forwardRelays } = await import('../../server/node/relay-port.js');
  const { servePort } = await import('../../server/api/port-server.js');
  const node = await ServerNode.start({ ...options, logger }, (event) =>
    tell({ type: 'event', event }),
  );
  servePort(port, node.service, logger);
  forwardRelays(relayPort, node.service.relays);
  const { id, clusterId, address, peerAddress, httpAddress } = node;
  tell({ type: 'serving', facts: { id, clusterId, address, peerAddress, httpAddress } });
  const failed = node.failed.then((error) => tell({ type: 'failed', error: plainError(error) }));
  await untilAborted(failed, running.signal).catch(() => undefined);
  await node.stop();
}

async function runOwner({ plan, port }: OwnerTask): Promise<void> {
  const { contend } = await import('../directory/contender.js');
  const { systemDirectory } = await import('../directory/system-directory.js');
  await contend(plan, systemDirectory(plan), {
    logger,
    link: portLink(port),
    stopping: running.signal,
    onPrepared: () => tell({ type: 'prepared' }),
    // Only this thread is affected, and it ends.
    onHandover: noteTermination,
  });
}

const task = (workerData as ThreadData).loglogTask;

('plan' in task ? runOwner(task) : runNode(task)).then(
  () => tell({ type: 'stopped' }),
  (error: unknown) =>
    tell({ type: 'stopped', error: plainError(explainMissingModule(asLogLogError(error))) }),
);
