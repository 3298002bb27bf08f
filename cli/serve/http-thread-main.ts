/** The program of an HTTP thread of `serve`; see http-threads.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { internal } from '../../client/internal.js';
import { deferred } from '../../common/call-scope.js';
import { listen } from '../../common/listen.js';
import { openGateway } from '../../embed/thread/gateway-link.js';
import { threadLogger } from '../../embed/thread/thread-logger.js';
import type { RequestHandler, Streams } from '../../index.js';
import { asLogLogError } from '../../proto/errors.js';
import { openStreamsSecurity } from '../../server/node/streams-security.js';
import { limitThreadGarbage } from '../shared/garbage.js';
import { deferredHandler } from './deferred-handler.js';
import type { FromHttpThread, HttpThreadCommand, HttpThreadData } from './http-thread-messages.js';

/** Further records are dropped, like those that a blocked stderr cannot take. */
const unwrittenRecordsMax = 10_000;

/** How long a shutdown waits for the writes in progress. */
const drainMs = 1000;

const data = workerData as HttpThreadData;

function tell(message: FromHttpThread): void {
  parentPort?.postMessage(message);
}

const logger = threadLogger((record) => {
  if (Atomics.load(data.unwrittenRecords, 0) >= unwrittenRecordsMax) return;
  Atomics.add(data.unwrittenRecords, 0, 1);
  tell(record);
});

function answer(work: Promise<unknown>): void {
  work.then(
    () => tell({ type: 'done' }),
    (error: unknown) => {
      const { code, message } = asLogLogError(error);
      tell({ type: 'failed', code, message });
    },
  );
}

async function start(): Promise<void> {
  const { address, origins, usageMemory, port, limits, longPollMs } = data;
  const security = await openStreamsSecurity(address, data.security, logger, origins, {
    usageMemory,
    onDenied: () => void Atomics.add(data.denials, 0, 1n),
  });
  const opened = deferred<RequestHandler>();
  const server = security.createServer(deferredHandler(opened.promise));
  let streams: Streams | undefined;
  const run = async (command: HttpThreadCommand): Promise<unknown> => {
    switch (command.type) {
      case 'listen':
        return listen(server, command.at, logger);
      case 'open':
        streams = await openGateway(port, command.node, limits, {
          logger,
          authorize: security.authorize,
          ...(longPollMs !== undefined && { longPollMs }),
        });
        return opened.resolve(streams.handler({ origins: security.origins }));
      case 'close':
        await streams?.[internal].drain(drainMs);
        return streams?.close();
    }
  };
  parentPort?.on('message', (command: HttpThreadCommand) => answer(run(command)));
}

limitThreadGarbage(data.limits.usedBytes.length);
answer(start());
