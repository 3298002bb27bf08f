/** Turns the options `from`, `since`, `last` and `to` into the offsets between which a read runs. */
import type { ChainPoint } from '../../proto/chain-point.js';
import { isPosition, offsetOfPosition } from '../../proto/position.js';
import type { LogBounds, ReadableEnd } from '../calls.js';
import { routeTo } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { LogSearch } from './log-search.js';
import type { ReadOptions } from './read-options.js';
import { timeOf } from './read-options.js';
import { checkPositionLog, verifyPosition } from './saved-position.js';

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
  /** The point that the first batch must adjoin, if `from` was a position. */
  readonly point?: ChainPoint | undefined;
  /** See `VerifiedPosition`. */
  readonly dataPoint?: ChainPoint | undefined;
}

/** The offset of the option `to`. `startOf` verifies its history. */
export function endOffsetOf({ to = Infinity }: ReadOptions): number {
  return typeof to === 'string' ? offsetOfPosition(to) : to;
}

export async function startOf(context: ReadContext, options: ReadOptions): Promise<ReadStart> {
  const { from, to, node, lineage } = options;
  const positions = [from, to].filter(isPosition);
  if (positions.length === 0) return startWithoutPosition(context, options);
  const known = await endForPositions(context, positions, options);
  if (isPosition(to)) await verifyPosition(context, to, { known, node });
  if (!isPosition(from))
    return startWithoutPosition(context, { ...options, lineage: lineage ?? known.lineage });
  const { offset, ...points } = await verifyPosition(context, from, { known, node });
  return { from: offset, mayBeginLater: false, lineage, known, ...points };
}

/** A follower waits for a leader, unless the reachable nodes have its positions. */
async function endForPositions(
  { cluster, bounds, signal }: ReadContext,
  positions: readonly string[],
  { follow = false }: ReadOptions,
): Promise<ReadableEnd> {
  await cluster.ready(signal);
  for (const position of positions) checkPositionLog(cluster, position);
  const furthest = Math.max(...positions.map(offsetOfPosition));
  for (;;) {
    const known = await bounds.readable(signal);
    if (!follow || known.isConfirmed || (furthest <= known.end && !known.isLost)) return known;
  }
}

async function startWithoutPosition(
  context: ReadContext,
  options: ReadOptions,
): Promise<ReadStart> {
  const { from = 'start', since, last, lineage } = options;
  const { bounds, signal } = context;
  if (since !== undefined || last !== undefined) {
    const known = await bounds.readable(signal);
    const found = await find(context, searchIn(context, options, known), options);
    return { from: found, mayBeginLater: true, lineage, known };
  }
  if (from === 'start') return { from: 0, mayBeginLater: true, lineage };
  if (typeof from === 'number') return { from, mayBeginLater: false, lineage };
  const known = await bounds.readable(signal);
  // Without the point, a follower that has received nothing yet would not notice a revert.
  const point = options.follow
    ? await searchIn(context, options, known).pointAt(known.end)
    : undefined;
  return { from: known.end, mayBeginLater: false, lineage, point };
}

export function searchIn(
  context: ReadContext,
  { node }: ReadOptions,
  known: ReadableEnd,
): LogSearch {
  return new LogSearch({ ...context, route: routeTo(node), known });
}

export function find(
  { cluster }: ReadContext,
  search: LogSearch,
  options: ReadOptions,
): Promise<number> {
  const { since, last } = options;
  if (last === undefined) return search.since(timeOf(since, cluster.environment.clock.wallMs()));
  if (last === Infinity) return search.start();
  return search.last(last, endOffsetOf(options));
}
