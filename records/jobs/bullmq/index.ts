/** The entry `@loglog/loglog/bullmq`. It imports only the types of BullMQ. */
import type { BackendFactory, IQueueBackend, QueueBaseOptions } from 'bullmq';
import { checkRelease, internal } from '../../../client/internal.js';
import { keepingAlive } from '../../../common/keep-alive.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Locks } from '../../locks/locks.js';
import { Backend } from './backend.js';
import { OrderedConnection } from './ordered-connection.js';

/** BullMQ's `BackendFactory` for any `connection`. That type has no parameter for the connection in BullMQ 6.2. */
type Factory = (
  name: string,
  options: Omit<QueueBaseOptions, 'connection'> & { connection: unknown },
  role?: Parameters<BackendFactory>[2],
) => IQueueBackend;

/**
 * Returns the factory with which BullMQ keeps its jobs in LogLog. `loglog` is the result of `open`. BullMQ still
 * requires the option `connection`, which is ignored.
 *
 * ```js
 * import { open } from '@loglog/loglog';
 * import { createBackend } from '@loglog/loglog/bullmq';
 * import { Queue, setDefaultBackendFactory } from 'bullmq';
 *
 * const loglog = await open({ directory: './app-data' });
 * setDefaultBackendFactory(await createBackend(loglog));
 * const emails = new Queue('emails', { connection: {} });
 * await emails.add('welcome', { to: 'ada@example.com' });
 * await emails.close();
 * await loglog.close();
 * ```
 */
export async function createBackend(loglog: { readonly locks: Locks }): Promise<Factory> {
  const { locks } = Object(loglog) as Partial<typeof loglog>;
  checkRelease(locks);
  const client = locks?.[internal];
  if (client === undefined)
    throw new LogLogError('INVALID_ARGUMENT', 'createBackend needs the result of await open()');
  await keepingAlive(client.ready());
  return (name, options, { withBlockingConnection: isWorker = false } = {}) => {
    const connection = new OrderedConnection(client, isWorker ? client.workers : client.producers);
    const backend = new Backend(connection, name, options, true);
    const { name: workerName } = options as { readonly name?: string };
    if (isWorker) backend.announce(backend.clientName(workerName ? `:w:${workerName}` : ''));
    return backend;
  };
}
