/** The operations on the events of a queue. */
import { integer, list, milliseconds, shape, text } from '../../core/checks.js';
import { eventsMax, fieldBytesMax, metaFieldsMax } from '../../core/limits.js';
import type { NotYet } from '../../core/operation.js';
import { notYet, operation } from '../../core/operation.js';
import { Refusal } from '../../core/refusal.js';
import type { StoredEvent } from './event-results.js';
import { lostResultEvent, withResult } from './event-results.js';
import type { EventId } from './event-ring.js';
import { chunkAt, chunkEventsMax, chunkKey, storeChunk, trim } from './event-ring.js';
import { queueOperation } from './queue-operation.js';
import type { QueueEvent } from './queue.js';

export interface ReadEvent extends EventId {
  readonly event: QueueEvent;
}

export const trimEvents = queueOperation({ keep: integer() }, (queue, { keep }) =>
  trim(queue, keep, 1),
);

export const publishEvent = queueOperation(
  { event: list(text(), 2 * metaFieldsMax + 1), keep: integer() },
  (queue, { event, keep }): EventId => {
    if (event.length % 2 === 0 || Buffer.byteLength(event.join('')) > fieldBytesMax)
      throw new Refusal(
        'invalid',
        `an event needs a name, and may have at most ${fieldBytesMax} bytes`,
      );
    queue.checkCapacity();
    storeChunk(queue, [event]);
    trim(queue, Math.min(Math.max(keep, 1), eventsMax), chunkEventsMax);
    return { timeMs: queue.transaction.timeMs, number: queue.transaction.root.event };
  },
);

/** An ID that is at or after every event so far, and before every later one. */
export const lastEvent = operation({}, ({ root }): EventId => ({
  timeMs: root.lastMs,
  number: root.event,
}));

export interface EventPage {
  readonly events: readonly ReadEvent[];
  /** The ring has dropped events between the reader's position and these. */
  readonly isAfterGap?: true;
  readonly hasLostResults?: true;
}

export const readEvents = queueOperation(
  { after: shape({ timeMs: milliseconds, number: integer() }) },
  (queue, { after }): EventPage | NotYet => {
    const { transaction, record } = queue;
    const prefix = queue.key('events');
    const events: ReadEvent[] = [];
    let hasLostResults = false;
    let key = transaction.nextKey(prefix, chunkKey(queue, { ...after, number: after.number + 1 }));
    for (; key !== undefined && !transaction.isSpent; key = transaction.nextKey(prefix, key)) {
      const last = chunkAt(queue, key);
      const json = transaction.text(key) ?? '[]';
      transaction.spend(json.length);
      for (const [index, stored] of (JSON.parse(json) as StoredEvent[]).entries()) {
        const id = { timeMs: last.timeMs, number: last.number - last.count + 1 + index };
        // An erased event is empty.
        if (!isAfter(id, after) || stored.length === 0) continue;
        const event = withResult(queue, stored, id.number);
        hasLostResults ||= event === undefined;
        events.push({ ...id, event: event ?? lostResultEvent(stored) });
      }
    }
    if (events.length === 0) return notYet;
    const isAfterGap = record.droppedEvent !== undefined && isAfter(record.droppedEvent, after);
    return { events, ...(isAfterGap && { isAfterGap }), ...(hasLostResults && { hasLostResults }) };
  },
);

function isAfter(id: EventId, other: EventId): boolean {
  return id.timeMs === other.timeMs ? id.number > other.number : id.timeMs > other.timeMs;
}
