/** The metadata of a queue, pausing, and the manual rate limit. */
import { flag, integer, list, milliseconds, name, optional, shape } from '../../core/checks.js';
import { limitedMs, windowLeftMs } from './claiming.js';
import { metaFieldsMax } from '../../core/limits.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';
import { Refusal } from '../../core/refusal.js';

/** Undefined removes the field. Returns whether that added or removed it. An unchanged value writes nothing. */
function setField(queue: Queue, field: string, value: string | undefined): boolean {
  const fields = new Map(Object.entries(queue.record.meta));
  const before = fields.get(field);
  if (before === value) return false;
  if (value === undefined) fields.delete(field);
  else fields.set(field, value);
  if (fields.size > metaFieldsMax && field !== 'paused')
    throw new Refusal('limit', `a queue may have at most ${metaFieldsMax} metadata fields`);
  queue.change().meta = Object.fromEntries(fields);
  return before === undefined || value === undefined;
}

/** Returns the number of fields that were added or removed. */
export const setMeta = queueOperation(
  { fields: list(shape({ field: name, value: optional(name) }), metaFieldsMax) },
  (queue, { fields }): number =>
    fields.filter(({ field, value }) => setField(queue, field, value)).length,
);

export const meta = queueOperation({}, (queue) => ({ ...queue.record.meta }));

export const pause = queueOperation({ isPaused: flag }, (queue, { isPaused }) => {
  setField(queue, 'paused', isPaused ? '1' : undefined);
  queue.emit(isPaused ? 'paused' : 'resumed');
});

/** Holds claims back for a time, or ends the window if that is 0. Returns whether a window was open. */
export const setRateLimit = queueOperation(
  { durationMs: milliseconds },
  (queue, { durationMs }): boolean => {
    const wasOpen = windowLeftMs(queue) > 0;
    const untilMs = queue.transaction.steadyMs + durationMs;
    queue.change().window = { count: Number.MAX_SAFE_INTEGER, untilMs };
    return wasOpen;
  },
);

/** With a limit, the time until it allows a claim. Without one, the rest of the window, or null if none is open. */
export const rateLimitLeft = queueOperation(
  { max: optional(integer(1)) },
  (queue, { max = queue.setting('max') }): number | null =>
    max === undefined ? windowLeftMs(queue) || null : limitedMs(queue, max),
);
