/** Finished jobs per minute, for workers with the option `metrics`. */
import { oneOf } from '../../core/checks.js';
import { metricPointsMax } from '../../core/limits.js';
import { queueOperation } from './queue-operation.js';
import type { Queue } from './queue.js';

type Kind = 'completed' | 'failed';

export interface Totals {
  readonly count: number;
  /** When the last point was added, and the count at that time. */
  readonly pointMs: number;
  readonly pointCount: number;
}

/** The newest first. They are stored apart from the totals, because they change only once a minute. */
function pointsOf(queue: Queue, kind: Kind): number[] {
  return JSON.parse(
    queue.transaction.text(queue.key('metrics', `${kind}/points`)) ?? '[]',
  ) as number[];
}

function minuteOf(timeMs: number): number {
  return Math.floor(timeMs / 60_000);
}

export function countFinished(queue: Queue, kind: Kind, pointsMax: number, nowMs: number): void {
  const { transaction } = queue;
  const key = queue.key('metrics', kind);
  const before = transaction.record<Totals>(key) ?? { count: 0, pointMs: nowMs, pointCount: 0 };
  const { count, pointMs, pointCount } = before;
  const kept = Math.min(pointsMax, metricPointsMax);
  const minutes = Math.min(minuteOf(nowMs) - minuteOf(pointMs), kept);
  if (minutes <= 0) return transaction.putRecord(key, { ...before, count: count + 1 });
  const idle = Array.from({ length: minutes - 1 }, () => 0);
  const points = [...idle, count - pointCount, ...pointsOf(queue, kind)].slice(0, kept);
  transaction.putText(`${key}/points`, JSON.stringify(points));
  transaction.putRecord(key, {
    count: count + 1,
    pointMs: nowMs,
    pointCount: count,
  } satisfies Totals);
}

export const metrics = queueOperation(
  { kind: oneOf('completed', 'failed') },
  (queue, { kind }): { totals: Totals | undefined; points: number[] } => {
    const points = pointsOf(queue, kind);
    queue.transaction.spend(4 * points.length);
    return { totals: queue.transaction.record<Totals>(queue.key('metrics', kind)), points };
  },
);
