/**
 * What must hold when the leader orders a trim or an eviction. The policies decide and the assertions check, each from
 * the log itself, so one defect does not delete data. They apply only to new orders: a log may contain trims that an
 * earlier release has ordered.
 */
import { quotedCommand } from '../../../common/shell-commands.js';
import { assert, LogLogError } from '../../../proto/errors.js';
import { coversGap } from '../../../proto/space.js';
import { holdingCursors, machineCursors, referenceCursors } from '../../log/cursors.js';
import type { Store } from '../store.js';
import { consumerAdvice, logFlags } from './hold-advice.js';

/** Who wants entries removed. */
export interface RemovalRequest {
  readonly by: 'operator' | 'retention' | 'reclaiming';
  /** Called in the same step in which the batch is ordered, because a cursor or policy may change until then. */
  readonly isAllowed: () => boolean;
}

/** Throws CONDITION_FAILED, now or when the batch is ordered, if the trim would pass a cursor that has something to read. */
export function manualTrim(
  store: Pick<Store, 'tip'>,
  before: number,
  log?: string,
): RemovalRequest {
  const isAllowed = (): true => {
    const { tip } = store;
    const [lowest] = holdingCursors(tip).toSorted(([, one], [, other]) => one - other);
    const limit = Math.max(lowest?.[1] ?? Infinity, tip.firstOffset);
    if (lowest === undefined || before <= limit) return true;
    const trim = quotedCommand('trim', [String(limit)], logFlags(log));
    const allowed = limit > tip.firstOffset ? `to trim that far, run ${trim}; ` : '';
    const message =
      `cannot trim before offset ${before}, because ${needOf(lowest[0])}; the highest allowed offset is ${limit}; ` +
      `${allowed}to trim further, ${remedyFor(lowest[0], before, log)}`;
    throw new LogLogError('CONDITION_FAILED', message, { end: limit });
  };
  isAllowed();
  return { by: 'operator', isAllowed };
}

function needOf(name: string): string {
  const cursor = `cursor ${JSON.stringify(name)}`;
  if (referenceCursors.test(name)) return `${cursor} marks data of tiered streams`;
  return machineCursors.test(name)
    ? `${cursor} marks the log's only copy of a machine's state`
    : `${cursor} has not read all earlier entries`;
}

function remedyFor(name: string, before: number, log: string | undefined): string {
  if (referenceCursors.test(name))
    return 'set --archive-retain-age so that gateways repack the data, or delete the streams that use it';
  return machineCursors.test(name)
    ? "wait for the machine's next snapshot, which needs a running replica that may append"
    : consumerAdvice(name, before, log);
}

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
  assert(!passes(machineCursors), "no removal passes a machine's latest snapshot");
  if (by !== 'reclaiming') return;

  assert(how === 'evict' || passed.length === 0, 'reclaiming trims past no cursor');
  assert(how === 'evict' || tip.archive === null, 'reclaiming deletes nothing from an archive');
  assert(tip.space?.reclaims === true, 'a log is reclaimed only if it records that policy');
  assert(
    coversGap(tip.space, log.firstOffset, offset),
    'the log records that the reclaimed range has no entry of an application',
  );
}
