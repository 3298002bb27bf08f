/**
 * A reader's position is the end of an entry, and batches without entries can follow it, such as saves of cursors. A trim
 * can therefore pass the position of a reader that has missed nothing, which is the normal case in an idle log.
 */
import { LogLogError } from '../../proto/errors.js';
import { ask } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';

const attemptTimeoutMs = 5000;

/** A position beyond every base file, so that the reply has none of its bytes. */
const position = Number.MAX_SAFE_INTEGER;

/** Returns false only if a node confirms that the trimmed range from `offset` to `firstOffset` had no entry. */
export async function hasTrimmedEntries(
  cluster: ClusterView,
  offset: number,
  firstOffset: number,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    return await ask(cluster, signal, {
      what: 'reading the start of the log',
      route: { type: 'any' },
      attemptTimeoutMs,
      async ask(service, attempt) {
        const base = await service.readBase({ position, ...cluster.identity() }, attempt);
        if (base.dataEnd === undefined || base.dataEnd > offset) return true;
        if (base.firstOffset >= firstOffset) return false;
        throw new LogLogError('UNAVAILABLE', `node has not trimmed its log to ${firstOffset} yet`);
      },
    });
  } catch (error) {
    if (signal.aborted) throw error;
    return true;
  }
}
