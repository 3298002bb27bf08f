/**
 * The event ring of a queue. The events of one command share a key, which names their time, the number of the last one
 * and their count. The ring drops whole keys, so it may hold somewhat more than its limit.
 */
import { integer, list, milliseconds, shape, text } from '../../core/checks.js';
import type { StoredEvent } from './event-results.js';
import { lostResultEvent, storeResult, trimResults, withResult } from './event-results.js';
import { numberAt, sortable } from '../../core/store-keys.js';
import { eventBytesMax, eventsMax, fieldBytesMax, metaFieldsMax } from '../../core/limits.js';
import type { NotYet } from '../../core/operation.js';
import { notYet, operation, queueOperation } from '../../core/operation.js';
import type { Queue, QueueEvent } from './queue.js';
import { Refusal } from '../../core/refusal.js';
import { secondVersion } from '../../core/versions.js';

const eventsMaxDefault = 10_000;
const chunkEventsMax = 100;
const chunkBytesMax = 64 * 2 ** 10;

/** Numbers increase across all queues. BullMQ sees the ID `<timeMs>-<number>`. */
export interface EventId {
  readonly timeMs: number;
  readonly number: number;
}

export interface ReadEvent extends EventId {
  readonly event: QueueEvent;
}

function chunkKey(queue: Queue, { timeMs, number }: EventId): string {
  return queue.key('events', sortable(timeMs) + sortable(number));
}

function chunkAt(queue: Queue, key: string): EventId & { readonly count: number } {
  const time = numberAt(key, queue.key('events').length);
  const last = numberAt(key, time.end);
  return { timeMs: time.value, number: last.value, count: numberAt(key, last.end).value };
}

export function storeEvents(queue: Queue, events: readonly QueueEvent[]): void {
  let chunk: QueueEvent[] = [];
  let bytes = 0;
  for (const event of events) {
    chunk.push(event);
    for (const field of event) bytes += field.length;
    if (chunk.length < chunkEventsMax && bytes < chunkBytesMax) continue;
    storeChunk(queue, chunk);
    [chunk, bytes] = [[], 0];
  }
  if (chunk.length > 0) storeChunk(queue, chunk);
  // Readers that keep up must receive these events, however short the ring is.
  const limit = Math.max(queue.setting('opts.maxLenEvents') ?? eventsMaxDefault, events.length);
  trim(queue, Math.min(limit, eventsMax), events.length + chunkEventsMax);
}

function storeChunk(queue: Queue, events: readonly QueueEvent[]): void {
  const { transaction } = queue;
  const record = queue.change();
  const number = transaction.root.event + events.length;
  transaction.root = { ...transaction.root, event: number };
  const first = number - events.length + 1;
  const json = JSON.stringify(
    transaction.version < secondVersion
      ? events
      : events.map((event, index) => storeResult(queue, event, first + index)),
  );
  const key = chunkKey(queue, { timeMs: transaction.timeMs, number }) + sortable(events.length);
  transaction.putText(key, json);
  record.events += events.length;
  record.eventBytes += json.length;
}

/** Returns the number of events dropped. It drops `chunksMin` keys even if the command has spent its budget. */
function trim(queue: Queue, keep: number, chunksMin: number): number {
  const { transaction } = queue;
  const before = queue.record.events;
  for (let chunks = 0; chunks < chunksMin || !transaction.isSpent; chunks += 1) {
    const { events, eventBytes } = queue.record;
    if (events <= keep && eventBytes <= eventBytesMax) break;
    const key = transaction.nextKey(queue.key('events'));
    if (key === undefined) break;
    const { timeMs, number, count } = chunkAt(queue, key);
    if (events - count < keep && eventBytes <= eventBytesMax) break;
    const record = queue.change();
    record.eventBytes -= transaction.discard(key);
    record.events -= count;
    if (transaction.version < secondVersion) continue;
    record.droppedEvent = { timeMs, number };
    trimResults(queue);
  }
  trimResults(queue);
  return before - queue.record.events;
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
export const lastEvent = operation({}, ({ transaction: { root } }): EventId => ({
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
        if (!isAfter(id, after)) continue;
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
