/** From version 5 on: removes the remnants of deleted jobs and keys that a replica has found (service/record-erasure.ts). */
import { integer, list, milliseconds, name, shape } from './core/checks.js';
import type { Expiring } from './core/expiry.js';
import { operation } from './core/operation.js';
import type { Outcome } from './core/refusal.js';
import { prefixes, sortable } from './core/store-keys.js';
import type { StoredEvent } from './jobs/state/event-results.js';
import { chunkAt, chunkEventsMax, chunkKey } from './jobs/state/event-ring.js';
import { queueOperation } from './jobs/state/queue-operation.js';

export interface SessionRecord extends Expiring {
  readonly sequence: number;
  readonly outcomes: readonly Outcome[];
}

/** `chunk` is the last event of a key of the ring. An erased event is empty, so that the others keep their numbers. */
export const eraseEvents = queueOperation(
  {
    chunk: shape({ timeMs: milliseconds, number: integer() }),
    numbers: list(integer(), chunkEventsMax),
  },
  (queue, { chunk, numbers }): void => {
    const { transaction } = queue;
    const key = transaction.nextKey(chunkKey(queue, chunk));
    if (key === undefined) return;
    const { number: last, count } = chunkAt(queue, key);
    const before = transaction.text(key) ?? '[]';
    const record = queue.change();
    const events = (JSON.parse(before) as StoredEvent[]).map((event, index) => {
      const number = last - count + 1 + index;
      if (!numbers.includes(number)) return event;
      const resultBytes = transaction.discard(queue.key('eventResults', sortable(number)));
      if (resultBytes > 0) record.eventResultBytes = (record.eventResultBytes ?? 0) - resultBytes;
      return [];
    });
    record.eventBytes -= before.length;
    if (events.every((event) => event.length === 0)) {
      record.events -= count;
      return transaction.delete(key);
    }
    const after = JSON.stringify(events);
    record.eventBytes += after.length;
    transaction.putText(key, after);
  },
);

/** The sequence number stays, so a repetition of the batch still has no effect. Its caller cannot learn the outcomes. */
export const eraseOutcomes = operation(
  { session: name, sequence: integer() },
  (transaction, { session, sequence }): void => {
    const key = prefixes.session + session;
    const record = transaction.record<SessionRecord>(key);
    if (record?.sequence === sequence) transaction.putRecord(key, { ...record, outcomes: [] });
  },
);
