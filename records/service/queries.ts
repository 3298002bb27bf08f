/**
 * Operations that exist only as reads. `apply` refuses their names like any unknown one, so they are no part of the
 * machine's format, and a new one needs no version. A node that lacks a query answers that it does not know it.
 */
import type { Operation } from '../core/operation.js';
import type { Outcome } from '../core/refusal.js';
import { Refusal } from '../core/refusal.js';
import type { Transaction } from '../core/transaction.js';
import { perform } from '../machine.js';
import type { Call } from '../operations.js';
import type { KeyFeeds } from './key-feeds.js';
import { listJobs, listLocks, listQueues } from './listings.js';

const listings = { listJobs, listLocks, listQueues };

type Queries = typeof listings & { readonly keyChanges: KeyFeeds['query'] };

export type QueryName = keyof Queries;
export type QueryRequest<Name extends QueryName> = ReturnType<Queries[Name]['check']>;
export type QueryResult<Name extends QueryName> = ReturnType<Queries[Name]['run']>;

/** Runs a query, or an operation of the machine, on a transaction that reads. */
export type Reader = (transaction: Transaction, call: Call) => Outcome;

export function readerOf(feeds: KeyFeeds): Reader {
  const all: Queries = { ...listings, keyChanges: feeds.query };
  const queries = new Map(Object.entries(all)) as Map<unknown, Operation<unknown, unknown>>;
  return (transaction, call) => {
    const query = Array.isArray(call) ? queries.get(call[0]) : undefined;
    if (query === undefined) return perform(transaction, call);
    try {
      return { value: query.run(transaction, query.check(call[1])) };
    } catch (error) {
      if (error instanceof Refusal) return { refused: error.reason, detail: error.message };
      throw error;
    }
  };
}
