/** Creates the cursor of a consumer. If two replicas do so at once, the first position counts for both. */
import type { ChainPoint } from '../../proto/chain-point.js';
import { LogLogError } from '../../proto/errors.js';
import type { EndReply, Page } from '../../proto/service.js';
import { isPosition } from '../../proto/position.js';
import { coversGap } from '../../proto/space.js';
import type { ReadableEnd } from '../calls.js';
import { routeTo } from '../calls.js';
import { readPosition, saveCursor } from '../read/cursor.js';
import { HistoryGuard } from '../read/history-guard.js';
import type { LogSearch } from '../read/log-search.js';
import { checkReadable, readPage } from '../read/pages.js';
import type { ReadOptions } from '../read/read-options.js';
import type { ReadContext } from '../read/read-start.js';
import { find, searchIn } from '../read/read-start.js';
import { checkSavedOffset } from '../read/saved-offset.js';
import { verifyPosition } from '../read/saved-position.js';
import { hasTrimmedEntries } from '../read/trimmed-entries.js';

export type Placement = Pick<ReadOptions, 'from' | 'since' | 'last' | 'lineage' | 'node'>;

/** Returns the position of the cursor, and the end of the log before that was read. */
export async function ensureCursor(
  context: ReadContext,
  name: string,
  placement: Placement,
): Promise<{ readonly offset: number; readonly known: EndReply }> {
  const { cluster, bounds, signal } = context;
  const known = await bounds.end(true, signal);
  new HistoryGuard(placement.lineage).checkRequired(known.lineage, known.end);
  for (;;) {
    const offset = await readPosition(cluster, name, signal);
    if (offset !== undefined) return { offset, known };
    const position = await locate(context, placement, known);
    await saveCursor(cluster, { name, ...position, ifAbsent: true }, signal);
  }
}

/**
 * Creates a cursor that a restore has lost because it is younger than the backup. Its consumer had reached `offset`, but
 * the entries after the restore are new. Only the first restore is known, so a later one can repeat entries.
 */
export async function recreateCursor(
  context: ReadContext,
  name: string,
  offset: number,
): Promise<void> {
  const { cluster, bounds, signal } = context;
  const known = await bounds.end(true, signal);
  const firstOffset = await searchIn(context, {}, { ...known, isConfirmed: true }).start();
  const { restoredAt = 0 } = await pageAt(context, firstOffset);
  const position = Math.max(firstOffset, Math.min(offset, restoredAt));
  await saveCursor(cluster, { name, offset: position, ifAbsent: true }, signal);
}

/** Returns the offset that the options describe, with a point that ties it to the history of `end`. */
export async function locate(
  context: ReadContext,
  placement: Placement,
  end: EndReply,
): Promise<{ readonly offset: number; readonly point?: ChainPoint }> {
  const known = { ...end, isConfirmed: true } as const;
  const { from, node } = placement;
  if (isPosition(from)) return verifyPosition(context, from, { known, node });
  const search = searchIn(context, placement, known);
  const offset = await offsetOf(context, search, placement, known);
  const point = await search.pointAt(offset);
  return { offset, ...(point && { point }) };
}

/** Throws for an offset that cannot be read, because a cursor that was saved there would stop its consumer. */
async function offsetOf(
  context: ReadContext,
  search: LogSearch,
  placement: Placement,
  known: ReadableEnd,
): Promise<number> {
  const { from = 'start', since, last, lineage, node } = placement;
  if (since !== undefined || last !== undefined) return find(context, search, placement);
  if (from === 'end') return known.end;
  const firstOffset = await search.start();
  if (typeof from === 'string') return firstOffset;
  checkReadable(from, known);
  if (from >= firstOffset) {
    const page = await pageAt(context, from, node);
    checkSavedOffset({ ...page, bytes: page.batches }, from, lineage);
    return from;
  }
  const isMissing =
    !coversGap(known.reclaimed, from, firstOffset) &&
    (await hasTrimmedEntries(context.cluster, from, firstOffset, context.signal));
  if (!isMissing) return firstOffset;
  const message = `offset ${from} has been trimmed; the log begins at ${firstOffset}`;
  throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset });
}

function pageAt(
  { cluster, bounds, signal }: ReadContext,
  offset: number,
  node?: string,
): Promise<Page> {
  const request = { offset, limit: 1, waitMs: 0, isLookup: true };
  return readPage(cluster, bounds, request, routeTo(node), signal);
}
