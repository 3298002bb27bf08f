/**
 * Splits the keys of children for `getFlow`. A key is `prefix:queue:id`, and both the prefix and the ID may contain
 * colons, so only the parent's list tells where the ID begins. BullMQ reads that list just before it asks.
 */
import { queuesMax } from '../../core/limits.js';
import type { Connection } from './connection.js';

/** The queues of the children that each connection has listed, the most recent last. */
const listed = new WeakMap<Connection, Set<string>>();

export function rememberQueue(connection: Connection, queue: string): void {
  const queues = listed.get(connection) ?? new Set();
  listed.set(connection, queues);
  queues.delete(queue);
  queues.add(queue);
  for (const oldest of queues) {
    if (queues.size <= queuesMax) break;
    queues.delete(oldest);
  }
}

/** Without a known queue, the ID is assumed to have no colon. */
export function splitKey(
  connection: Connection,
  key: string,
): { prefix: string; queueName: string; id: string } {
  const parts = key.split(':');
  const isQueue = (_: string, at: number): boolean =>
    listed.get(connection)?.has(parts.slice(0, at).join(':')) === true;
  const found = parts.findLastIndex(isQueue);
  const idAt = found === -1 ? parts.length - 1 : found;
  const queue = parts.slice(0, idAt);
  const queueName = queue.pop() ?? '';
  return { prefix: queue.join(':'), queueName, id: parts.slice(idAt).join(':') };
}
