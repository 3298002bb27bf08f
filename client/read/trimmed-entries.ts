/**
 * A reader's position is the end of an entry, and batches without entries can follow it, such as saves of cursors. A trim
 * can therefore pass the position of a reader that has missed nothing, which is the normal case in an idle log.
 */
import { LogLogError } from '../../proto/errors.js';
import type { BasePiece } from '../../proto/service.js';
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
  return (await baseOfEmptyGap(cluster, offset, firstOffset, signal)) === undefined;
}

/** Like `hasTrimmedEntries`, but returns the node's confirmation. */
export async function baseOfEmptyGap(
  cluster: ClusterView,
  offset: number,
  firstOffset: number,
  signal: AbortSignal,
): Promise<BasePiece | undefined> {
  try {
    const base = await readTrimmedPart(cluster, firstOffset, signal, offset);
    const { dataEnd } = base;
    return dataEnd === undefined || dataEnd > offset ? undefined : base;
  } catch (error) {
    if (signal.aborted) throw error;
    return undefined;
  }
}

/** Asks a node that has trimmed its log to `firstOffset`, or has at least trimmed an entry after `offset`. */
export function readTrimmedPart(
  cluster: ClusterView,
  firstOffset: number,
  signal: AbortSignal,
  offset = Infinity,
): Promise<BasePiece> {
  return ask(cluster, signal, {
    what: 'reading the start of the log',
    route: { type: 'any' },
    attemptTimeoutMs,
    async ask(service, attempt) {
      const base = await service.readBase({ position, ...cluster.identity() }, attempt);
      const { dataEnd } = base;
      if (dataEnd === undefined || dataEnd > offset || base.firstOffset >= firstOffset) return base;
      throw new LogLogError('UNAVAILABLE', `node has not trimmed its log to ${firstOffset} yet`);
    },
  });
}
