/** `loglog status`: shows the state of the cluster, and fails if a check finds a problem. */
import type { Command } from 'commander';
import type { LogsCheck } from '../../../client/checks/catalogue-checks.js';
import { checkConsumers } from '../../../client/checks/consumer-lags.js';
import { checkAllConsumers } from '../../../streams/checks/feed-checks.js';
import { checkGroups } from '../../../streams/checks/group-checks.js';
import { checkJobs } from '../../../client/checks/job-checks.js';
import { checkShards } from '../../../streams/checks/shard-checks.js';
import type { Client, ClusterStatus } from '../../../index.js';
import type { LogLogError } from '../../../proto/errors.js';
import { checkLogs, checkSelectedLog } from './cluster-check.js';
import type { ClusterOptions, JsonOption } from '../../shared/command-options.js';
import {
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../../shared/command-options.js';
import { consumerLines } from '../../shared/consumer-table.js';
import { printLines, printResult } from '../../shared/output.js';
import { withNamedTarget } from '../../shared/suggested-command.js';
import { problemIn, statusJson, statusLines } from './status-report.js';

/** A node that takes longer to answer counts as unreachable. */
const answerTimeoutMs = 3000;

/** `--json` has all consumers. */
const shownConsumersMax = 20;

export function statusCommand(): Command {
  return commandOnCluster('status', 'show the leader and the state of every node')
    .addOption(logOption())
    .description(
      'Show the leader and the state of every node, and check the replicas, zones, archive and space of every ' +
        'log, whether every shard serves its streams, and whether consumer groups and the consumers of logs and feeds keep failing or have missed data. Also shows the lag of consumers, job queues, held locks and the number of keys. Exits with status 3 if there is no leader, a node is unreachable, or a problem is found.',
    )
    .addOption(timeoutOption('each node', '3s'))
    .addHelpText('after', examples('loglog status', 'loglog status --json | jq .leader'))
    .action(async (options: ClusterOptions & JsonOption) => {
      let problem: LogLogError | undefined;
      await withClient(options, async (client) => {
        const timeoutMs = options.timeout ?? answerTimeoutMs;
        const status = await client.status({ timeoutMs });
        const logs =
          options.log === undefined
            ? await checkCluster(client, status, timeoutMs)
            : await checkOneLog(client, options.log, status, timeoutMs);
        problem = problemIn(status, logs);
        const { consumers = { rows: [], unchecked: [] } } = logs;
        const lines = [
          ...statusLines(status, logs),
          ...consumerLines(consumers, shownConsumersMax),
        ];
        // printResult would escape the colors of the lines.
        if (options.json)
          await printResult(options, {
            ...statusJson(status, logs),
            consumers: consumers.rows,
            // The first start completes every upgrade.
            upgradePending: false,
          });
        else await printLines(...lines.map(withNamedTarget));
      });
      if (problem !== undefined) throw problem;
    });
}

async function checkOneLog(
  client: Client,
  log: string,
  status: ClusterStatus,
  timeoutMs: number,
): Promise<LogsCheck> {
  const logs = checkSelectedLog(log, status);
  return { ...logs, consumers: await checkConsumers(client, status, logs, timeoutMs, log) };
}

export async function checkCluster(
  client: Client,
  status: ClusterStatus,
  timeoutMs: number,
): Promise<LogsCheck> {
  const logs = await checkLogs(client, status, timeoutMs);
  return {
    ...logs,
    shards: await checkShards(client, status, logs, timeoutMs),
    consumers: await checkAllConsumers(client, status, logs, timeoutMs),
    groups: await checkGroups(client, status, timeoutMs),
    jobs: await checkJobs(client, status, timeoutMs),
  };
}
