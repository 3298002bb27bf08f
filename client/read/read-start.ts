/** Turns the options `from`, `since`, `last` and `cursor` into the offset at which a read begins. */
import { LogLogError } from '../../proto/errors.js';
import { coversGap } from '../../proto/space.js';
import type { LogBounds, ReadableEnd } from '../calls.js';
import { routeTo } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { readCursors, saveCursor } from './cursor.js';
import { HistoryGuard } from './history-guard.js';
import { LogSearch } from './log-search.js';
import { checkReadable, readPage } from './pages.js';
import type { ReadOptions } from './read-options.js';
import { timeOf } from './read-options.js';
import { checkSavedOffset } from './saved-offset.js';
import { hasTrimmedEntries } from './trimmed-entries.js';

export interface ReadContext {
  readonly cluster: ClusterView;
  readonly bounds: LogBounds;
  readonly signal: AbortSignal;
}

export interface ReadStart {
  readonly from: number;
  /** Whether to begin at the start of the log if `from` is trimmed. */
  readonly mayBeginLater: boolean;
  /** The lineage that `from` belongs to. */
  readonly lineage: number | undefined;
  /** The end that a search has used. Reading stops there, so that `last` yields no more than its count. */
  readonly known?: ReadableEnd;
}

export async function startOf(context: ReadContext, options: ReadOptions): Promise<ReadStart> {
  const { from = 'start', since, last, cursor, lineage } = options;
  const { bounds, signal } = context;
  if (cursor !== undefined) return startOfCursor(context, options, cursor);
  if (since !== undefined || last !== undefined) {
    const known = await bounds.readable(signal);
    const found = await find(context, searchIn(context, options, known), options);
    return { from: found, mayBeginLater: true, lineage, known };
  }
  if (from === 'start') return { from: 0, mayBeginLater: true, lineage };
  const offset = from === 'end' ? (await bounds.readable(signal)).end : from;
  return { from: offset, mayBeginLater: false, lineage };
}

/** The lineage is read before the position, so that a restore in between fails the read instead of skipping entries. */
async function startOfCursor(
  context: ReadContext,
  options: ReadOptions,
  name: string,
): Promise<ReadStart> {
  const { cluster, bounds, signal } = context;
  const known = { ...(await bounds.end(true, signal)), isConfirmed: true };
  new HistoryGuard(options.lineage).checkRequired(known.lineage, known.end);
  for (;;) {
    const saved = (await readCursors(cluster, signal)).find((cursor) => cursor.name === name);
    if (saved !== undefined)
      return { from: saved.offset, mayBeginLater: false, lineage: known.lineage };
    const search = searchIn(context, options, known);
    const offset = await firstPosition(context, search, options, known);
    const point = await search.pointAt(offset);
    // If two readers create the cursor at once, the first start counts for both.
    await saveCursor(cluster, { name, offset, ifAbsent: true, ...(point && { point }) }, signal);
  }
}

/** Throws for an offset that cannot be read, because a cursor that was saved there would fail every later read. */
async function firstPosition(
  context: ReadContext,
  search: LogSearch,
  options: ReadOptions,
  known: ReadableEnd,
): Promise<number> {
  const { from = 'start', since, last } = options;
  if (since !== undefined || last !== undefined) return find(context, search, options);
  if (from === 'end') return known.end;
  const firstOffset = await search.start();
  if (from === 'start') return firstOffset;
  checkReadable(from, known);
  if (from >= firstOffset) {
    if (options.lineage === undefined) await checkFrom(context, from, options.node);
    return from;
  }
  const isMissing =
    !coversGap(known.reclaimed, from, firstOffset) &&
    (await hasTrimmedEntries(context.cluster, from, firstOffset, context.signal));
  if (!isMissing) return firstOffset;
  const message = `offset ${from} has been trimmed; the log begins at ${firstOffset}`;
  throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset });
}

async function checkFrom(context: ReadContext, from: number, node?: string): Promise<void> {
  const request = { offset: from, limit: 1, waitMs: 0, isLookup: true };
  const page = await readPage(
    context.cluster,
    context.bounds,
    request,
    routeTo(node),
    context.signal,
  );
  checkSavedOffset({ ...page, bytes: page.batches }, from);
}

function searchIn(context: ReadContext, { node }: ReadOptions, known: ReadableEnd): LogSearch {
  return new LogSearch({ ...context, route: routeTo(node), known });
}

function find({ cluster }: ReadContext, search: LogSearch, options: ReadOptions): Promise<number> {
  const { since, last, to = Infinity } = options;
  if (last === undefined) return search.since(timeOf(since, cluster.environment.clock.wallMs()));
  if (last === Infinity) return search.start();
  return search.last(last, to);
}
