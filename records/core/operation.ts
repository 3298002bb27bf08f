/** How an operation is defined: the fields of its request, and a function of the state. */
import type { Fields, Shape } from './checks.js';
import { shape } from './checks.js';
import type { Transaction } from './transaction.js';

export interface Operation<Request, Result> {
  readonly check: (request: unknown) => Request;
  readonly run: (transaction: Transaction, request: Request) => Result;
}

export function operation<Of extends Fields, Result>(
  fields: Of,
  run: (transaction: Transaction, request: Shape<Of>) => Result,
): Operation<Shape<Of>, Result> {
  const check = shape(fields);
  return { check: (request) => check(request, 'the operation'), run };
}

/** What an operation that a reader can wait for returns until then. Time alone may end the wait after `recheckMs`. */
export interface NotYet {
  readonly isPending: true;
  readonly recheckMs?: number;
}

export const notYet: NotYet = { isPending: true };
