/** Turns the options `from`, `since` and `last` into the offset at which a read begins. */
import type { LogBounds, ReadableEnd } from '../calls.js';
import { routeTo } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { LogSearch } from './log-search.js';
import type { ReadOptions } from './read-options.js';
import { timeOf } from './read-options.js';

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
  const { from = 'start', since, last, lineage } = options;
  const { bounds, signal } = context;
  if (since !== undefined || last !== undefined) {
    const known = await bounds.readable(signal);
    const found = await find(context, searchIn(context, options, known), options);
    return { from: found, mayBeginLater: true, lineage, known };
  }
  if (from === 'start') return { from: 0, mayBeginLater: true, lineage };
  const offset = from === 'end' ? (await bounds.readable(signal)).end : from;
  return { from: offset, mayBeginLater: false, lineage };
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
  const { since, last, to = Infinity } = options;
  if (last === undefined) return search.since(timeOf(since, cluster.environment.clock.wallMs()));
  if (last === Infinity) return search.start();
  return search.last(last, to);
}
