/** The findings about keys, locks and jobs, which share one store and its key limit. */
import type { ClusterStatus } from '../calls.js';
import type { Client } from '../client.js';
import { internal } from '../internal.js';
import { asLogLogError } from '../../proto/errors.js';
import type { JobSummary } from '../../proto/job-summary.js';
import { jobSummaryService, keysWarningShare } from '../../proto/job-summary.js';
import type { Finding } from './finding-kinds.js';
import { isServed } from './log-checks.js';

const keysRemedy =
  'remove finished jobs with queue.clean(), and set removeOnComplete and removeOnFail';

/** It has neither field if the cluster does not use keys, locks or jobs. */
export interface JobsCheck {
  readonly summary?: JobSummary;
  /** Why there is no summary. */
  readonly failure?: string;
}

/** Asks one node that serves jobs, preferably the leader of their log. Never rejects. */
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
  const [first] = hosts;
  if (first === undefined) return {};
  if (leader === null) return { failure: 'the cluster has no leader' };
  const machines = listed?.machines;
  if (machines !== undefined && !isServed(machines))
    return { failure: `log ${machines.name} is unavailable` };
  const node = (hosts.find(({ id }) => id === machines?.leader) ?? first).id;
  try {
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

export function jobFindings({ summary, failure }: JobsCheck = {}): Finding[] {
  const found = (kind: Finding['kind'], text: string): Finding[] => [
    { kind, text, sourceLogs: [undefined] },
  ];
  if (failure !== undefined)
    return found('unchecked', `keys, jobs and locks were not checked: ${failure}`);
  if (summary === undefined || summary.keys / summary.keysMax < keysWarningShare) return [];
  const store = 'the store of keys, jobs and locks';
  if (summary.keys >= summary.keysMax)
    return found('keyLimit', `${store} has reached its key limit, so ${consequence(summary)}`);
  return found(
    'keyLimitNear',
    `${store} uses ${keysPercent(summary)} of its key limit, at which ${consequence(summary)}`,
  );
}

function consequence({ applicationKeys }: JobSummary): string {
  if (applicationKeys === undefined) return `new jobs are refused; ${keysRemedy}`;
  return `new jobs and application keys are refused; delete keys or give them a ttlMs, ${keysRemedy}`;
}

/** Rounded down, so that 100 % means that the limit is reached. */
export function keysPercent({ keys, keysMax }: JobSummary): string {
  return `${(Math.floor((1000 * keys) / keysMax) / 10).toFixed(1)} %`;
}
