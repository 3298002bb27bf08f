/** What `loglog status` shows of keys, locks and jobs. */
import { formatElapsed } from '../../../common/wording.js';
import type { JobsCheck } from '../../../client/checks/job-checks.js';
import { keysPercent } from '../../../client/checks/job-checks.js';
import type { JobSummary, QueueFigures } from '../../../proto/job-summary.js';
import { formatTable } from '../../shared/output.js';

/** A longer name is shortened in the tables, where it would widen every row. `--json` has it in full. */
const shownNameLengthMax = 60;

export function jobLines({ summary }: JobsCheck = {}): string[] {
  if (summary === undefined) return [];
  const { keys, keysMax, applicationKeys } = summary;
  const usage = `keys, jobs and locks: ${keys} of ${keysMax} keys (${keysPercent(summary)})`;
  const tables = [queueRows(summary), lockRows(summary)].filter((rows) => rows.length > 1);
  const stored = applicationKeys === undefined ? [] : [`application keys: ${applicationKeys}`];
  return [
    '',
    usage,
    ...stored,
    ...tables.flatMap((rows) => ['', ...formatTable(rows)]),
    ...hintLines(summary),
  ];
}

function hintLines({ applicationKeys, queues, locks }: JobSummary): string[] {
  const hints = [
    queues.some(({ counts }) => counts['failed']) && "'loglog jobs list QUEUE --failed'",
    applicationKeys !== undefined && "'loglog keys list'",
    locks.length > 0 && "'loglog locks'",
  ].filter(Boolean);
  return hints.length === 0 ? [] : ['', `for details: ${hints.join(', ')}`];
}

function queueRows({ queues, otherQueues }: JobSummary): string[][] {
  const states = Object.keys(otherQueues.counts);
  const cells = ({ counts, oldestWaitMs }: QueueFigures): string[] => [
    ...states.map((state) => String(counts[state])),
    oldestWaitMs === 0 ? '-' : formatElapsed(oldestWaitMs),
  ];
  const rows = queues.map((queue) => [
    shortened(queue.name),
    ...cells(queue),
    ...(queue.paused ? ['paused'] : []),
  ]);
  if (otherQueues.count > 0) rows.push([`(${otherQueues.count} less busy)`, ...cells(otherQueues)]);
  return [['queue', ...states, 'oldest wait'], ...rows];
}

function lockRows({ locks, otherLocks }: JobSummary): string[][] {
  const rows = locks.map(({ name, waiters, leaseLeftMs }) => [
    shortened(name),
    String(waiters),
    formatElapsed(leaseLeftMs),
  ]);
  if (otherLocks.count > 0)
    rows.push([`(${otherLocks.count} less contended)`, String(otherLocks.waiters), '-']);
  return [['held lock', 'waiters', 'lease left'], ...rows];
}

function shortened(name: string): string {
  if (name.length <= shownNameLengthMax) return name;
  return `${name.slice(0, shownNameLengthMax - 1).toWellFormed()}…`;
}
