/** Jobs, counts, and pages of the ordered lists of a queue. */
import {
  flag,
  integer,
  list,
  milliseconds,
  oneOf,
  optional,
  shape,
  text,
} from '../../core/checks.js';
import { isMaxed } from './claiming.js';
import type { ChildOutcome } from './flows.js';
import type { Job } from './job-record.js';
import { recordBytesOf } from './job-record.js';
import type { JobState } from '../../core/store-keys.js';
import { jobStates, sortable } from '../../core/store-keys.js';
import { msMax, operationsMax } from '../../core/limits.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';

export interface JobWithData {
  readonly job: Job;
  readonly data: string;
}

export function withData(queue: Queue, id: string): JobWithData | null {
  const job = queue.find(id);
  if (job === undefined) return null;
  const { inlineData, dataLength = 0 } = job;
  queue.transaction.spend(dataLength + recordBytesOf(job));
  const data = inlineData ?? queue.transaction.text(queue.key('data', id)) ?? '{}';
  return { job: { ...job, inlineData: undefined }, data };
}

export const job = queueOperation({ id: text() }, (queue, { id }) => withData(queue, id));

export const stateOf = queueOperation(
  { id: text() },
  (queue, { id }): JobState | null => queue.find(id)?.state ?? null,
);

export const maxed = queueOperation({}, isMaxed);

/** A state, the job schedulers, or an attachment of a job. */
const collection = shape({
  index: optional(oneOf(...jobStates, 'schedulersByTime')),
  attachment: optional(
    shape({ id: text(), kind: oneOf('logs', 'unprocessed', 'processed', 'ignored', 'failed') }),
  ),
});

export interface Collection {
  readonly index?: JobState | 'schedulersByTime' | undefined;
  readonly attachment?: { readonly id: string; readonly kind: ChildOutcome | 'logs' } | undefined;
}

/** Undefined if the collection cannot have items. */
function prefixOf(queue: Queue, { index, attachment }: Collection): string | undefined {
  if (attachment === undefined) return index && queue.key(index);
  const owner = queue.find(attachment.id);
  return owner && queue.attachmentKey(owner, attachment.kind);
}

function isByHash(queue: Queue, { attachment }: Collection): boolean {
  if (attachment === undefined || attachment.kind === 'logs') return false;
  return queue.find(attachment.id)?.listsChildrenByHash === true;
}

export const count = queueOperation(
  { of: list(collection, operationsMax), dueBeforeMs: optional(milliseconds) },
  (queue, { of, dueBeforeMs }): number[] =>
    of.map((each) => {
      const prefix = prefixOf(queue, each);
      if (prefix === undefined) return 0;
      const isBounded = each.index === 'delayed' && dueBeforeMs !== undefined;
      return queue.transaction.count(
        prefix,
        isBounded ? prefix + sortable(dueBeforeMs) : undefined,
      );
    }),
);

export const countByPriority = queueOperation(
  { priorities: list(integer(), operationsMax) },
  (queue, { priorities }): number[] =>
    priorities.map((priority) =>
      priority === 0
        ? queue.count('waiting')
        : queue.transaction.count(queue.key('prioritized', sortable(priority))),
    ),
);

export interface ItemPage {
  /** The stored JSON of each item. */
  readonly items: readonly string[];
  readonly total: number;
  /** Where to continue, if the range did not fit. */
  readonly rest?: { readonly after: string; readonly count: number };
  /** The items are children in the order of their `childHash`. */
  readonly isByHash?: true;
}

const position = integer(-msMax);

/** The items from `start` to `end`, inclusive. Negative positions count from the end. */
export const page = queueOperation(
  {
    of: collection,
    start: position,
    end: position,
    isReversed: flag,
    rest: optional(shape({ after: text(), count: integer() })),
  },
  (queue, { of, start, end, isReversed, rest }): ItemPage => {
    const { transaction } = queue;
    const prefix = prefixOf(queue, of);
    if (prefix === undefined) return { items: [], total: 0 };
    const total = transaction.count(prefix);
    const first = start < 0 ? Math.max(0, total + start) : start;
    const last = end < 0 ? total + end : Math.min(end, total - 1);
    const wanted = rest?.count ?? last - first + 1;
    if (wanted <= 0) return { items: [], total };
    const order = isByHash(queue, of) && ({ isByHash: true } as const);
    const step = (key: string): string | undefined =>
      isReversed ? transaction.previousKey(prefix, key) : transaction.nextKey(prefix, key);
    const items: string[] = [];
    let key =
      rest === undefined
        ? transaction.keyAt(prefix, isReversed ? total - 1 - first : first)
        : step(prefix + rest.after);
    for (; key !== undefined; key = step(key)) {
      const item = transaction.text(key) ?? 'null';
      transaction.spend(item.length);
      if (items.push(item) === wanted) break;
      if (transaction.isSpent)
        return {
          items,
          total,
          ...order,
          rest: { after: key.slice(prefix.length), count: wanted - items.length },
        };
    }
    return { items, total, ...order };
  },
);
