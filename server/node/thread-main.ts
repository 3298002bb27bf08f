/** The program of the thread that `NodeThread` starts: one node. */
import { parentPort, workerData } from 'node:worker_threads';
import type { MessagePort } from 'node:worker_threads';
import type { Logger } from '../../common/logger.js';
import { asLogLogError } from '../../proto/errors.js';
import { servePort } from '../api/port-server.js';
import { ServerNode } from './node.js';
import { forwardRelays } from './relay-port.js';
import type { FromThread, ThreadData } from './thread-messages.js';
import { encodeError } from './thread-messages.js';

const { options, port, relayPort } = workerData as ThreadData<MessagePort>;

const logger: Logger = {
  debug: (fields, message) => log('debug', fields, message),
  info: (fields, message) => log('info', fields, message),
  warn: (fields, message) => log('warn', fields, message),
  error: (fields, message) => log('error', fields, message),
};

function log(level: keyof Logger, fields: object, message: string): void {
  const plain = Object.entries(fields).map(([name, value]) => [name, withoutCause(value)]);
  tell({ type: 'log', level, fields: Object.fromEntries(plain), message });
}

/** The cause of an error may hold functions, which cannot be sent to another thread. */
function withoutCause(value: unknown): unknown {
  if (!(value instanceof Error)) return value;
  const { message, stack } = value;
  return Object.assign(new Error(message), { stack });
}

function tell(message: FromThread): void {
  parentPort?.postMessage(message);
}

async function run(): Promise<void> {
  const node = await ServerNode.start({ ...options, logger }, (event) =>
    tell({ type: 'event', event }),
  );
  servePort(port, node.service, logger);
  forwardRelays(relayPort, node.service.relays);
  const { id, clusterId, address, peerAddress, httpAddress } = node;
  tell({ type: 'serving', facts: { id, clusterId, address, peerAddress, httpAddress } });
  const stopped = new Promise<void>((resolve) => parentPort?.once('message', () => resolve()));
  const failed = node.failed.then((error) => tell({ type: 'failed', error: encodeError(error) }));
  await Promise.race([stopped, failed]);
  await node.stop();
}

run().then(
  () => tell({ type: 'stopped' }),
  (error: unknown) => tell({ type: 'stopped', error: encodeError(asLogLogError(error)) }),
);
