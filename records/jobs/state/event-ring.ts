/**
 * The event ring of a queue. The events of one command share a key, which names their time, the number of the last one
 * and their count. The ring drops whole keys, so it may hold somewhat more than its limit.
 */
import { eventBytesMax, eventsMax } from '../../core/limits.js';
import { numberAt, sortable } from '../../core/store-keys.js';
import { secondVersion } from '../../core/versions.js';
import { storeResult, trimResults } from './event-results.js';
import type { Queue, QueueEvent } from './queue.js';

const eventsMaxDefault = 10_000;
export const chunkEventsMax = 100;
const chunkBytesMax = 64 * 2 ** 10;

/** Numbers increase across all queues. BullMQ sees the ID `<timeMs>-<number>`. */
export interface EventId {
  readonly timeMs: number;
  readonly number: number;
}

export function chunkKey(queue: Queue, { timeMs, number }: EventId): string {
  return queue.key('events', sortable(timeMs) + sortable(number));
}

export function chunkAt(queue: Queue, key: string): EventId & { readonly count: number } {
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

export function storeChunk(queue: Queue, events: readonly QueueEvent[]): void {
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
export function trim(queue: Queue, keep: number, chunksMin: number): number {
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
