/** Verifies that the log has the history of a position, before a call uses its offset. */
import type { ChainPoint } from '../../proto/chain-point.js';
import { LogLogError } from '../../proto/errors.js';
import { foreignPosition, hasProof, lostPosition, offsetOfPosition } from '../../proto/position.js';
import type { ReadableEnd } from '../calls.js';
import { routeTo } from '../calls.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { LogSearchParts } from './log-search.js';
import { LogSearch } from './log-search.js';
import { checkReadable } from './pages.js';
import { readTrimmedPart } from './trimmed-entries.js';

type ReadContext = Pick<LogSearchParts, 'cluster' | 'bounds' | 'signal'>;

export interface VerifiedPosition {
  /** The offset of the position, or the start of the log if only batches without entries were trimmed after it. */
  readonly offset: number;
  /** Ties later requests to the verified history. Absent at offset 0. */
  readonly point?: ChainPoint;
  /** The point of the last entries up to the position. It precedes `point` if those are trimmed. */
  readonly dataPoint?: ChainPoint;
}

export interface PositionCheck {
  /** The end of the log, if the caller has just requested it. */
  readonly known?: ReadableEnd;
  readonly node?: string | undefined;
}

/** Throws WRONG_CLUSTER unless the position is from this log. The view must be ready. */
export function checkPositionLog({ clusterId = '' }: ClusterView, position: string): void {
  const foreign = foreignPosition(position, clusterId);
  if (foreign !== undefined) throw foreign;
}

/** Throws WRONG_CLUSTER, HISTORY_CHANGED or OFFSET_TRIMMED unless the log has everything after the position. */
export async function verifyPosition(
  context: ReadContext,
  position: string,
  check: PositionCheck = {},
): Promise<VerifiedPosition> {
  const { cluster, bounds, signal } = context;
  await cluster.ready(signal);
  checkPositionLog(cluster, position);
  const offset = offsetOfPosition(position);
  const known = check.known ?? (await bounds.readable(signal));
  if (known.isConfirmed && offset > known.end) throw lostPosition(position);
  checkReadable(offset, known);
  const search = new LogSearch({ ...context, route: routeTo(check.node), known });
  const point = await search.pointAt(offset);
  if (point === undefined) return verifyTrimmed(context, position, await search.start());
  if (!hasProof(position, point.chain)) throw lostPosition(position);
  return { offset, point, dataPoint: point };
}

/** The base of a trimmed log keeps the point of its last entries, so a reader that has them all can continue. */
async function verifyTrimmed(
  { cluster, signal }: ReadContext,
  position: string,
  startOffset: number,
): Promise<VerifiedPosition> {
  if (startOffset === 0) return { offset: 0 };
  const offset = offsetOfPosition(position);
  const part = await readTrimmedPart(cluster, startOffset, signal, offset);
  const { firstOffset, dataEnd = firstOffset, dataPoint, firstPoint } = part;
  if (offset >= dataEnd && dataPoint !== undefined && firstPoint !== undefined) {
    const point = [dataPoint, firstPoint].find(({ end }) => end === offset);
    if (offset === 0 || (point !== undefined && hasProof(position, point.chain)))
      return { offset: firstOffset, point: firstPoint, dataPoint };
    if (offset >= dataPoint.end) throw lostPosition(position);
  }
  const message = `position ${position} has been trimmed; the log begins at offset ${firstOffset}`;
  throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset });
}
