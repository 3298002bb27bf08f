/** What `loglog status` reports about jobs and locks. */
import { internal } from '../../../client/internal.js';
import { formatElapsed } from '../../../common/wording.js';
import type { Client, ClusterStatus } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import type { JobSummary, QueueFigures } from '../../../proto/job-summary.js';
import {
  jobSummaryRelease,
  jobSummaryService,
  keysWarningShare,
} from '../../../proto/job-summary.js';
import { formatTable } from '../../shared/output.js';

/** A longer name is shortened in the tables, where it would widen every row. `--json` has it in full. */
const shownNameLengthMax = 60;

const jobsCursor = 'machine/loglog/jobs';

const keysRemedy =
  'remove finished jobs with queue.clean(), and set removeOnComplete and removeOnFail';

/** It has neither field if the cluster does not use jobs or locks. */
export interface JobsCheck {
  readonly summary?: JobSummary;
  /** Why there is no summary. */
  readonly failure?: string;
}

/** Asks one node that serves jobs, preferably the leader. Never rejects. */
export async function checkJobs(
  client: Client,
  { leader, nodes }: ClusterStatus,
  timeoutMs: number,
): Promise<JobsCheck> {
  const listed = await client.logs.list({ linearizable: false, timeoutMs }).catch(() => undefined);
  const serving = listed?.nodes.filter(({ services }) => services.includes('jobs')) ?? [];
  const hosts = nodes
    .filter((node) => node.reachable)
    .filter(({ id }) => serving.some((host) => host.id === id));
  if (hosts.length === 0) return {};
  if (leader === null) return { failure: 'the cluster has no leader' };
  const capable = hosts.filter(
    ({ version }) => version.localeCompare(jobSummaryRelease, 'en', { numeric: true }) >= 0,
  );
  const node = (capable.find(({ id }) => id === leader) ?? capable[0])?.id;
  try {
    if (node === undefined) {
      if ((await client.cursor(jobsCursor).position({ timeoutMs })) === undefined) return {};
      return { failure: `no node that serves them runs ${jobSummaryRelease} or later` };
    }
    const call = { node, service: jobSummaryService, payload: Buffer.alloc(0) };
    const reply = await client[internal].relay({ ...call, right: 'read' }, { timeoutMs });
    const summary = JSON.parse(reply.toString()) as JobSummary | null;
    return summary === null ? {} : { summary };
  } catch (error) {
    const { code, message } = asLogLogError(error);
    if (code !== 'DEADLINE') return { failure: message };
    return { failure: `${message}; retry, or raise --timeout` };
  }
}

export function jobLines({ summary }: JobsCheck = {}): string[] {
  if (summary === undefined) return [];
  const { keys, keysMax, applicationKeys } = summary;
  const usage = `jobs and locks: ${keys} of ${keysMax} keys (${keysPercent(summary)})`;
  const tables = [queueRows(summary), lockRows(summary)].filter((rows) => rows.length > 1);
  const stored = applicationKeys === undefined ? [] : [`application keys: ${applicationKeys}`];
  return ['', usage, ...stored, ...tables.flatMap((rows) => ['', ...formatTable(rows)])];
}

export function jobProblems({ summary }: JobsCheck = {}): string[] {
  if (summary === undefined || summary.keys < summary.keysMax) return [];
  return [`the job store has reached its key limit, so ${consequence(summary)}`];
}

/** These change neither the exit status nor `problems`. */
export function jobNotices({ summary, failure }: JobsCheck = {}): string[] {
  if (failure !== undefined) return [`jobs and locks are not shown: ${failure}`];
  if (summary === undefined) return [];
  const share = summary.keys / summary.keysMax;
  if (share < keysWarningShare || share >= 1) return [];
  return [
    `note: the job store uses ${keysPercent(summary)} of its key limit, at which ${consequence(summary)}`,
  ];
}

function consequence({ applicationKeys }: JobSummary): string {
  if (applicationKeys === undefined) return `new jobs are refused; ${keysRemedy}`;
  return `new jobs and application keys are refused; delete keys or give them a ttlMs, ${keysRemedy}`;
}

/** Rounded down, so that 100 % means that the limit is reached. */
function keysPercent({ keys, keysMax }: JobSummary): string {
  return `${(Math.floor((1000 * keys) / keysMax) / 10).toFixed(1)} %`;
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
