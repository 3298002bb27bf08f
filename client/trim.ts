/** `client.trim`. */
import { asLogLogError } from '../proto/errors.js';
import type { TrimReply } from '../proto/service.js';
import { ask } from './calls.js';
import type { ReadContext } from './read/read-start.js';
import { verifyPosition } from './read/saved-position.js';

/** The timeout of one attempt. It is long because the leader reads the segments that it trims. */
const trimAttemptMs = 60_000;

export async function trim(context: ReadContext, place: string | number): Promise<TrimReply> {
  const { cluster, signal } = context;
  const before = typeof place === 'string' ? await offsetToTrim(context, place) : place;
  return ask(cluster, signal, {
    what: 'trimming the log',
    route: { type: 'leader' },
    attemptTimeoutMs: trimAttemptMs,
    finalCodes: ['OFFSET_BEYOND_END'],
    ask: (service, attempt) => service.trim({ before, ...cluster.identity() }, attempt),
  });
}

/** A position that is trimmed already removes nothing more, like such an offset. */
async function offsetToTrim(context: ReadContext, position: string): Promise<number> {
  try {
    return (await verifyPosition(context, position)).offset;
  } catch (error) {
    if (asLogLogError(error).code === 'OFFSET_TRIMMED') return 0;
    throw error;
  }
}
