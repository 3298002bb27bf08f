/**
 * From version 2 on, the result in a `completed` event has a key of its own if it is large. The queue drops the oldest of
 * these keys instead of events, and a reader then gets the result from the job.
 */
import { numberAt, sortable } from '../../core/store-keys.js';
import { eventBytesMax } from '../../core/limits.js';
import type { Queue, QueueEvent } from './queue.js';

/** The default number of events with such results fits into the ring. */
const inlineResultLengthMax = 2048;

/** The positions in a `completed` event. */
const [jobIdAt, resultNameAt, resultAt] = [2, 3, 4];

/** In place of the result. The position tells this completion from a later one with the same job ID. */
interface ResultReference {
  readonly position: string | undefined;
}

export type StoredEvent = readonly (string | ResultReference)[];

export function storeResult(queue: Queue, event: QueueEvent, number: number): StoredEvent {
  const result = event[resultAt] ?? '';
  const isCompletion = event[0] === 'completed' && event[resultNameAt] === 'returnvalue';
  if (!isCompletion || result.length <= inlineResultLengthMax) return event;
  const json = JSON.stringify(result);
  queue.transaction.putText(queue.key('eventResults', sortable(number)), json);
  queue.change().eventResultBytes = (queue.record.eventResultBytes ?? 0) + json.length;
  const job = queue.find(event[jobIdAt] ?? '');
  const isKept = job?.state === 'completed' && job.returnValue === result;
  return (event as StoredEvent).with(resultAt, { position: isKept ? job.position : undefined });
}

/** Drops the results of dropped events, and the oldest beyond the limit. */
export function trimResults(queue: Queue): void {
  const { transaction } = queue;
  const prefix = queue.key('eventResults');
  while ((queue.record.eventResultBytes ?? 0) > 0) {
    const { eventResultBytes = 0, droppedEvent } = queue.record;
    const key = transaction.nextKey(prefix);
    if (key === undefined) return;
    const isDropped = numberAt(key, prefix.length).value <= (droppedEvent?.number ?? 0);
    if (!isDropped && eventResultBytes <= eventBytesMax) return;
    queue.change().eventResultBytes = eventResultBytes - transaction.discard(key);
  }
}

/** Undefined if neither the ring nor the job has the result any more. */
export function withResult(
  queue: Queue,
  event: StoredEvent,
  number: number,
): QueueEvent | undefined {
  const reference = event[resultAt];
  if (typeof reference !== 'object') return event as QueueEvent;
  const json = queue.transaction.text(queue.key('eventResults', sortable(number)));
  const result =
    json === undefined ? resultOfJob(queue, event, reference) : (JSON.parse(json) as string);
  queue.transaction.spend(result?.length);
  return result === undefined ? undefined : (event.with(resultAt, result) as QueueEvent);
}

function resultOfJob(
  queue: Queue,
  event: StoredEvent,
  { position }: ResultReference,
): string | undefined {
  const job = queue.find(event[jobIdAt] as string);
  return job?.state === 'completed' && job.position === position ? job.returnValue : undefined;
}

/** BullMQ emits an event under its name. Only `waitUntilFinished` of this job listens for this one, and rejects. */
export function lostResultEvent(event: StoredEvent): QueueEvent {
  const id = event[jobIdAt] as string;
  const reason = `job ${id} has completed, but its result was removed before this process read it; keep such jobs for longer`;
  return [`failed:${id}`, 'failedReason', reason];
}
