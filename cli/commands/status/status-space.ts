/** Where the bytes of each log are, for `loglog status` and `loglog health`. */
import { spaceIn } from '../../../console/backend/checks/log-checks.js';
import { formatSize } from '../../../common/wording.js';
import type { ClusterStatus } from '../../../index.js';
import type { SpaceStatus } from '../../../proto/space.js';
import { holdProblem, isSpareExhausted, isSpareLow } from '../../../proto/space-checks.js';
import type { LogsCheck } from './cluster-check.js';

const remedy = 'delete or trim streams, or add disk space';

export function spaceJson(space: SpaceStatus | undefined): object | null {
  if (space === undefined) return null;
  const { reclaims, logBytes, liveBytes, reclaimableBytes, spareBytes = null } = space;
  const { heldBy = null } = space;
  return { reclaims, logBytes, liveBytes, reclaimableBytes, spareBytes, heldBy };
}

export const spaceColumns = ['live', 'reclaimable', 'spare'];

export function spaceCells(space: SpaceStatus | undefined): string[] {
  return [space?.liveBytes, space?.reclaimableBytes, space?.spareBytes].map((bytes) =>
    bytes === undefined ? '-' : formatSize(bytes),
  );
}

export function spaceLines(status: ClusterStatus): string[] {
  const parts = spaceCells(spaceIn(status)).flatMap((size, index) =>
    size === '-' ? [] : [`${size} ${spaceColumns[index]}`],
  );
  return parts.length === 0 ? [] : [`space: ${parts.join(', ')}`];
}

export function spaceProblems(status: ClusterStatus, logs: LogsCheck): string[] {
  return findings(status, logs, (space, liveBytes) => [
    isSpareExhausted(space.spareBytes, liveBytes) &&
      `no spare disk space, so streams refuse appends; ${remedy}`,
    holdProblem(space) !== undefined && `disk space is not being reclaimed: ${space.heldBy}`,
  ]);
}

/** These change neither the exit status nor `problems`, so that an upgrade alone breaks no script. */
export function spaceNotices(status: ClusterStatus, logs: LogsCheck): string[] {
  return findings(status, logs, (space, liveBytes) => [
    isSpareLow(space.spareBytes, liveBytes) &&
      !isSpareExhausted(space.spareBytes, liveBytes) &&
      `spare disk space is low, and streams refuse appends when it runs out; ${remedy}`,
    holdProblem(space) === undefined && space.heldBy,
  ]).map((notice) => `note: ${notice}`);
}

/** Logs with the same finding share a line, which names none if it covers the log of `status` and all others. */
function findings(
  status: ClusterStatus,
  { logs }: LogsCheck,
  check: (space: SpaceStatus, liveBytesOnDisk: number) => (string | false | undefined)[],
): string[] {
  const own = { name: '', leader: status.leader, nodes: status.nodes.map(({ id }) => id) };
  const all = [{ log: own, space: spaceIn(status) }, ...logs].flatMap(({ log, space }) =>
    space === undefined ? [] : [{ log, space }],
  );
  const names = new Map<string, string[]>();
  for (const { log, space } of all) {
    const liveBytes = all
      .filter((other) => other.log.nodes.some((id) => id === log.leader))
      .reduce((sum, other) => sum + other.space.liveBytes, 0);
    for (const text of check(space, liveBytes))
      if (text) names.set(text, [...(names.get(text) ?? []), log.name]);
  }
  return [...names].map(([text, each]) => {
    if (each[0] === '' && each.length === all.length) return text;
    const list = each.map((name) => name || '(default)').join(', ');
    return `${each.length === 1 ? 'log' : 'logs'} ${list}: ${text}`;
  });
}
