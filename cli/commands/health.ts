/** `loglog health`: whether nodes are ready, for scripts. */
import type { Command } from 'commander';
import { Option } from 'commander';
import { printable } from '../../common/printable.js';
import type { Client, ClusterStatus } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import type { LogsCheck } from '../../client/checks/catalogue-checks.js';
import { dataProblems, noLogs, notes, zoneProblems } from '../../client/checks/catalogue-checks.js';
import { severityOf } from '../../client/checks/finding-kinds.js';
import { spaceFindings } from '../../client/checks/space-findings.js';
import { checkLogs, checkSelectedLog } from './status/cluster-check.js';
import { healthFailure, healthOf, readinessFailure } from './status/health-report.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { printLines, warn } from '../shared/output.js';

/** A node that takes longer to answer is not ready. */
const answerTimeoutMs = 3000;

interface HealthOptions extends ClusterOptions, JsonOption {
  readonly node?: string;
}

export function healthCommand(): Command {
  return commandOnCluster('health', 'check whether nodes are ready')
    .description(
      'Check whether each node and each log is ready for clients. Exits with status 3 if one ' +
        'is not, or if one of several voters has a full or stalling disk or lacks a link to another. ' +
        "Archive, retention, space and zone problems are warnings; 'loglog status' fails for those too.",
    )
    .addOption(logOption())
    .addOption(new Option('--node <id>', 'check this node only'))
    .addOption(timeoutOption('each node', '3s'))
    .addHelpText(
      'after',
      examples('loglog health', 'loglog health --node n1 || echo n1 has a problem'),
    )
    .action(async (options: HealthOptions) => {
      const timeoutMs = options.timeout ?? answerTimeoutMs;
      const asked = { timeoutMs, ...(options.node !== undefined && { node: options.node }) };
      const { status, logs } = await withClient(options, async (client) => {
        const found = await client.status(asked);
        return { status: found, logs: await checkAsked(client, found, options, timeoutMs) };
      });
      const nodes = status.nodes.map(healthOf);
      const lines = nodes.map(
        ({ id, ready, problems }) =>
          `${id} ${ready ? 'ready' : `not ready: ${printable(problems.join('; '))}`}`,
      );
      await printLines(...(options.json ? nodes.map((node) => JSON.stringify(node)) : lines));
      const warnings = [
        ...dataProblems(status, logs),
        ...zoneProblems(status, logs),
        ...spaceFindings(status, logs).filter((finding) => severityOf(finding) === 'problem'),
        ...notes(logs),
      ];
      for (const { text } of warnings) warn(text);
      const failure =
        options.node === undefined ? healthFailure(status, logs) : readinessFailure(status);
      if (failure !== undefined) throw new LogLogError('UNAVAILABLE', failure);
    });
}

async function checkAsked(
  client: Client,
  status: ClusterStatus,
  { node, log }: HealthOptions,
  timeoutMs: number,
): Promise<LogsCheck> {
  if (node !== undefined) return noLogs;
  return log === undefined ? checkLogs(client, status, timeoutMs) : checkSelectedLog(log, status);
}
