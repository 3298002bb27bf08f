/** Defines the operations of jobs. The events that they emit are stored together at the end of their command. */
import type { Fields, Shape } from '../../core/checks.js';
import { name } from '../../core/checks.js';
import type { Operation } from '../../core/operation.js';
import { operation } from '../../core/operation.js';
import { storeEvents } from './event-ring.js';
import type { Queue, QueueEvent } from './queue.js';
import { Queues } from './queue.js';

export function jobsOperation<Of extends Fields, Result>(
  fields: Of,
  run: (queues: Queues, request: Shape<Of>) => Result,
): Operation<Shape<Of>, Result> {
  return operation(fields, (transaction, request) => {
    const queues = new Queues(transaction);
    const result = run(queues, request);
    for (const queue of queues.used.values()) if (queue.events.length > 0) deferEvents(queue);
    return result;
  });
}

/** An operation on the queue that the field `queue` names. */
export function queueOperation<Of extends Fields, Result>(
  fields: Of,
  run: (queue: Queue, request: Shape<Of>) => Result,
): Operation<Shape<Of> & { readonly queue: string }, Result> {
  type Request = Shape<Of> & { readonly queue: string };
  return jobsOperation({ queue: name, ...fields }, (queues, request) =>
    run(queues.get((request as Request).queue), request as Request),
  ) as unknown as Operation<Request, Result>;
}

interface PendingEvents {
  /** Distinguishes the queue from an obliterated one of the same name, whose events are dropped. */
  readonly number: number;
  readonly events: QueueEvent[];
  run(): void;
}

function deferEvents({ transaction, name: queueName, record: { number }, events }: Queue): void {
  const earlier = transaction.deferred.get(queueName) as PendingEvents | undefined;
  if (earlier?.number === number) return events.forEach((event) => earlier.events.push(event));
  const pending: PendingEvents = {
    number,
    events,
    run(): void {
      const queue = new Queues(transaction).get(queueName);
      if (queue.record.number === number) storeEvents(queue, events);
    },
  };
  transaction.deferred.set(queueName, pending);
}
