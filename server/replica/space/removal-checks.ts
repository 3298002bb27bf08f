/**
 * What must hold when the leader orders a trim or an eviction. The policies decide and the assertions check, each from
 * the log itself, so one defect does not delete data. They apply only to new orders: a log may contain trims that an
 * operator has requested or an earlier release has ordered.
 */
import { assert } from '../../../proto/errors.js';
import { coversGap } from '../../../proto/space.js';
import { machineCursors, referenceCursors } from '../../log/cursors.js';
import type { Store } from '../store.js';

/** Who wants entries removed. */
export interface RemovalRequest {
  readonly by: 'operator' | 'retention' | 'reclaiming';
  /** Called in the same step in which the batch is ordered, because a cursor or policy may change until then. */
  readonly isAllowed: () => boolean;
}

export const byOperator: RemovalRequest = { by: 'operator', isAllowed: () => true };

/** Call in the same step in which the removal of everything before `offset` is ordered. */
export function assertRemovable(
  { log, tip, commitOffset, durableOffset }: Store,
  how: 'trim' | 'evict',
  offset: number,
  { by }: RemovalRequest,
): void {
  assert(offset <= commitOffset, 'only committed entries are removed');
  assert(offset <= durableOffset, 'only durable entries are removed');
  assert(offset < log.firstOffset || log.segments.includes(offset), 'whole segments are removed');
  assert(how === 'trim' || tip.archive !== null, 'only a log with an archive is evicted');

  const passed = [...tip.cursors].flatMap(([name, position]) => (position < offset ? [name] : []));
  const passes = (kind: RegExp): boolean => passed.some((name) => kind.test(name));
  assert(how === 'evict' || !passes(referenceCursors), 'no trim removes referenced entries');
  if (by === 'operator') return;
  assert(!passes(machineCursors), "only an operator removes a machine's latest snapshot");
  if (by === 'retention') return;

  assert(how === 'evict' || passed.length === 0, 'reclaiming trims past no cursor');
  assert(how === 'evict' || tip.archive === null, 'reclaiming deletes nothing from an archive');
  assert(tip.space?.reclaims === true, 'a log is reclaimed only if it records that policy');
  assert(
    coversGap(tip.space, log.firstOffset, offset),
    'the log records that the reclaimed range has no entry of an application',
  );
}
