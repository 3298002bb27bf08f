/** The commands that make a single call: `loglog status`, `end`, `transfer` and `cursors`. */
import type { Command } from 'commander';
import { printable } from '../../../common/printable.js';
import { formatSize } from '../../../common/wording.js';
import type { LogsCheck } from '../../../console/backend/checks/catalogue-checks.js';
import { checkGroups } from '../../../console/backend/checks/group-checks.js';
import { checkJobs } from '../../../console/backend/checks/job-checks.js';
import { checkShards } from '../../../console/backend/checks/shard-checks.js';
import type { Client, ClusterStatus } from '../../../index.js';
import type { LogLogError } from '../../../proto/errors.js';
import { checkLogs, checkSelectedLog } from './cluster-check.js';
import type { ClusterOptions, JsonOption } from '../../shared/command-options.js';
import {
  callTimeoutMs,
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../../shared/command-options.js';
import { formatTable, printLines } from '../../shared/output.js';
import { withNamedTarget } from '../../shared/suggested-command.js';
import { problemIn, statusJson, statusLines } from './status-report.js';

/** A node that takes longer to answer counts as unreachable. */
const answerTimeoutMs = 3000;

const upgradeNote =
  "note: an upgrade is pending; when every process runs this release and you will not roll back, run 'loglog upgrade'";

type QuestionOptions = ClusterOptions & JsonOption;

export function statusCommand(): Command {
  return logClientCommand('status', 'show the leader and the state of every node')
    .description(
      'Show the leader and the state of every node, and check the replicas, zones, archive and space of every ' +
        'log, whether every shard serves its streams, and whether consumer groups have parked streams or missed data. Also shows job queues, held locks and the number of keys. Exits with status 3 if there is no leader, a node is unreachable, or a problem is found.',
    )
    .addOption(timeoutOption('each node', '3s'))
    .addHelpText('after', examples('loglog status', 'loglog status --json | jq .leader'))
    .action(async (options: QuestionOptions) => {
      let problem: LogLogError | undefined;
      await ask(options, async (client) => {
        const timeoutMs = options.timeout ?? answerTimeoutMs;
        const status = await client.status({ timeoutMs });
        const logs =
          options.log === undefined
            ? await checkCluster(client, status, timeoutMs)
            : checkSelectedLog(options.log, status);
        problem = problemIn(status, logs);
        const upgradePending =
          options.log === undefined ? await checkUpgrade(client, status, timeoutMs) : null;
        return {
          json: { ...statusJson(status, logs), upgradePending },
          lines: [...statusLines(status, logs), ...(upgradePending ? [upgradeNote] : [])].map(
            withNamedTarget,
          ),
        };
      });
      if (problem !== undefined) throw problem;
    });
}

/** Null if that is unknown. A node that does not respond would also delay this check. */
async function checkUpgrade(
  client: Client,
  { leader, nodes }: ClusterStatus,
  timeoutMs: number,
): Promise<boolean | null> {
  if (leader === null || nodes.some(({ reachable }) => !reachable)) return null;
  const { isUpgradePending } = await import('../../../embed/pending-upgrade.js');
  return isUpgradePending(client, timeoutMs).catch(() => null);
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
    groups: await checkGroups(client, status, timeoutMs),
    jobs: await checkJobs(client, status, timeoutMs),
  };
}

export function endCommand(): Command {
  return logClientCommand('end', 'print the end offset of the log')
    .description(
      "Print the end offset of the last entry. Pass it to 'loglog append --expect' for a " +
        'conditional append.',
    )
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog append mine --expect $(loglog end)'))
    .action((options: QuestionOptions) =>
      ask(options, async (client) => {
        const {
          end,
          dataEnd,
          lineage = null,
        } = await client.end({ timeoutMs: options.timeout ?? callTimeoutMs });
        return { json: { end, dataEnd, lineage }, lines: [String(dataEnd)] };
      }),
    );
}

export function transferCommand(): Command {
  return logClientCommand('transfer', 'transfer leadership to another node')
    .description(
      'Transfer leadership to another node, for example before maintenance on the leader.',
    )
    .argument('<id>', 'the new leader')
    .addOption(timeoutOption('the transfer', '10s'))
    .addHelpText('after', examples('loglog transfer n2'))
    .action((id: string, options: QuestionOptions) =>
      ask(options, async (client) => {
        const timeoutMs = options.timeout ?? callTimeoutMs;
        const { leader, term } = await client.transfer(id, { timeoutMs });
        return { json: { leader, term }, lines: [`${leader} leads, term ${term}`] };
      }),
    );
}

export function cursorsCommand(): Command {
  return logClientCommand('cursors', 'list consumer cursors and their lag')
    .description('List the named cursors with their offsets and their lag.')
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog cursors', 'loglog cursors --json | jq .cursors'))
    .action((options: QuestionOptions) =>
      ask(options, async (client) => {
        const timeoutMs = options.timeout ?? callTimeoutMs;
        const positions = await client.cursors({ timeoutMs });
        const { dataEnd } = await client.end({ timeoutMs });
        const cursors = positions.map((each) => ({
          ...each,
          lagBytes: Math.max(0, dataEnd - each.offset),
        }));
        const rows = cursors.map(({ name, offset, lagBytes }) => [
          name,
          `${offset}`,
          formatSize(lagBytes),
        ]);
        return { json: { cursors }, lines: formatTable([['name', 'offset', 'lag'], ...rows]) };
      }),
    );
}

function logClientCommand(name: string, summary: string): Command {
  return commandOnCluster(name, summary).addOption(logOption());
}

function ask(
  options: QuestionOptions,
  work: (client: Client) => Promise<{ json: object; lines: readonly string[] }>,
): Promise<void> {
  return withClient(options, async (client) => {
    const { json, lines } = await work(client);
    await printLines(...(options.json ? [printable(JSON.stringify(json))] : lines));
  });
}
