/** The findings about the disk space of streams and state machines. */
import type { ClusterStatus } from '../calls.js';
import { machineLogName } from '../../proto/machine-log.js';
import type { SpaceStatus } from '../../proto/space.js';
import { holdProblem, isSpareExhausted, isSpareLow } from '../../proto/space-checks.js';
import type { LogsCheck } from './catalogue-checks.js';
import type { Finding } from './finding-kinds.js';
import { findingsOfKind } from './finding-kinds.js';
import { spaceIn } from './log-checks.js';

const remedy = 'delete or trim streams, or add disk space';

/** Returns the text of a finding, if it applies. */
type SpaceCheck = (space: SpaceStatus, liveBytesOnDisk: number) => string | false | undefined;

const checks: readonly (readonly [Finding['kind'], SpaceCheck])[] = [
  [
    'noSpareSpace',
    ({ spareBytes }, liveBytes) =>
      isSpareExhausted(spareBytes, liveBytes) &&
      `no spare disk space, so streams refuse appends; ${remedy}`,
  ],
  [
    'spaceHeld',
    (space) =>
      holdProblem(space) !== undefined && `disk space is not being reclaimed: ${space.heldBy}`,
  ],
  [
    'lowSpareSpace',
    ({ spareBytes }, liveBytes) =>
      isSpareLow(spareBytes, liveBytes) &&
      !isSpareExhausted(spareBytes, liveBytes) &&
      `spare disk space is low, and streams refuse appends when it runs out; ${remedy}`,
  ],
  ['spaceKept', (space) => holdProblem(space) === undefined && space.heldBy],
];

export function spaceFindings(status: ClusterStatus, logs: LogsCheck): Finding[] {
  return checks.flatMap(([kind, check]) => findingsOfKind(kind, textsFor(status, logs, check)));
}

/** Logs with the same finding share a line, which names none if it covers the log of `status`, or the reserved log, and all others. */
function textsFor(status: ClusterStatus, { logs }: LogsCheck, check: SpaceCheck): string[] {
  const own = { name: '', leader: status.leader, nodes: status.nodes.map(({ id }) => id) };
  const all = [{ log: own, space: spaceIn(status) }, ...logs].flatMap(({ log, space }) =>
    space === undefined ? [] : [{ log, space }],
  );
  const names = new Map<string, string[]>();
  for (const { log, space } of all) {
    const liveBytes = all
      .filter((other) => other.log.nodes.some((id) => id === log.leader))
      .reduce((sum, other) => sum + other.space.liveBytes, 0);
    const text = check(space, liveBytes);
    if (text) names.set(text, [...(names.get(text) ?? []), log.name]);
  }
  return [...names].map(([text, each]) => {
    const isGeneral = each[0] === '' || (each[0] === machineLogName && each.length > 1);
    if (isGeneral && each.length === all.length) return text;
    const list = each.map((name) => name || '(default)').join(', ');
    return `${each.length === 1 ? 'log' : 'logs'} ${list}: ${text}`;
  });
}
