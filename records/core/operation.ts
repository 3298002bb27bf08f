/** How an operation is defined: the fields of its request, and a function of the state. */
import type { Fields, Shape } from './checks.js';
import { name, shape } from './checks.js';
import type { Queue, Queues } from '../jobs/state/queue.js';

export interface Operation<Request, Result> {
  readonly check: (request: unknown) => Request;
  readonly run: (queues: Queues, request: Request) => Result;
}

export function operation<Of extends Fields, Result>(
  fields: Of,
  run: (queues: Queues, request: Shape<Of>) => Result,
): Operation<Shape<Of>, Result> {
  const check = shape(fields);
  return { check: (request) => check(request, 'the operation'), run };
}

/** An operation on the queue that the field `queue` names. */
export function queueOperation<Of extends Fields, Result>(
  fields: Of,
  run: (queue: Queue, request: Shape<Of>) => Result,
): Operation<Shape<Of> & { readonly queue: string }, Result> {
  const check = shape({ queue: name, ...fields });
  return {
    check: (request) => check(request, 'the operation') as Shape<Of> & { queue: string },
    run: (queues, request) => run(queues.get(request.queue), request),
  };
}

/** What an operation that a reader can wait for returns until then. Time alone may end the wait after `recheckMs`. */
export interface NotYet {
  readonly isPending: true;
  readonly recheckMs?: number;
}

export const notYet: NotYet = { isPending: true };
