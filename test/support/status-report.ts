/** What an operator learns from `loglog status`, on a real or a simulated cluster. */
import { checkLogs } from '../../cli/commands/status/cluster-check.js';
import { problemIn, statusLines } from '../../cli/commands/status/status-report.js';
import { archiveIn } from '../../client/checks/log-checks.js';
import type { Client } from '../../index.js';
import type { ArchiveStatus } from '../../proto/node-status.js';

export interface StatusReport {
  /** The exit status of `loglog status` is 0. */
  readonly isClean: boolean;
  readonly text: string;
  readonly url: string | undefined;
  readonly lineage: number | undefined;
  /** The wall-clock time before the first request. */
  readonly askedAtMs: number;
  /** By log; the default log has an empty name. */
  readonly archives: ReadonlyMap<string, ArchiveStatus | undefined>;
}

/** Evaluates what the command evaluates, without starting a process. */
export async function statusReport(client: Client, timeoutMs: number): Promise<StatusReport> {
  const askedAtMs = client.environment.clock.wallMs();
  const status = await client.status({ timeoutMs });
  const logs = await checkLogs(client, status, timeoutMs);
  return {
    isClean: problemIn(status, logs) === undefined,
    text: statusLines(status, logs).join('\n'),
    url: archiveIn(status)?.url,
    lineage: status.nodes.find((node) => node.reachable)?.lineage,
    askedAtMs,
    archives: new Map([
      ['', archiveIn(status)],
      ...logs.logs.map(({ log, archive }) => [log.name, archive] as const),
    ]),
  };
}

export function isDrained({ isClean, text }: StatusReport): boolean {
  return isClean && text.includes('lag 0 bytes');
}
