/** `loglog cursors`: lists the named cursors and their lag. */
import type { Command } from 'commander';
import { consumersIn, namedLogsOf } from '../../client/checks/consumer-lags.js';
import type { Consumers } from '../../client/checks/consumer-rows.js';
import type { Client } from '../../index.js';
import { isConsumerCursor } from '../../proto/protective-cursors.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  callTimeoutMs,
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { consumerLines, lagCells } from '../shared/consumer-table.js';
import { formatTable, printResult, warn } from '../shared/output.js';

/** As in `loglog status`. A named log that is down would otherwise delay the list by the whole timeout of a call. */
const namedLogTimeoutMs = 3000;

export function cursorsCommand(): Command {
  return commandOnCluster('cursors', 'list consumer cursors and their lag')
    .addOption(logOption())
    .description(
      'List the cursors of a log with their offsets and their lag. Without --log, also list the consumers of every named log. Names that begin with machine/ mark the snapshots of state machines, and their lag is normal.',
    )
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog cursors', 'loglog cursors --json | jq .cursors'))
    .action((options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        const { cursors, others } = await listCursors(client, options);
        const own = cursors
          .filter(({ name }) => isConsumerCursor(name))
          .map((cursor) => ({ log: options.log ?? null, ...cursor }));
        const rows = cursors.map((each) => [each.name, `${each.offset}`, ...lagCells(each)]);
        if (options.json && others.unchecked.length > 0)
          warn(`the consumers of these logs are unknown: ${others.unchecked.join(', ')}`);
        await printResult(
          options,
          { cursors, consumers: [...own, ...others.rows] },
          ...formatTable([['name', 'offset', 'lag', 'oldest wait'], ...rows]),
          ...consumerLines(others),
        );
      }),
    );
}

/** Returns the cursors of the client's log and, without `--log`, the consumers of the named logs. */
export async function listCursors(
  client: Client,
  { log, timeout }: Pick<ClusterOptions, 'log' | 'timeout'>,
): Promise<{ cursors: Awaited<ReturnType<Client['cursors']>>; others: Consumers }> {
  const cursors = await client.cursors({ timeoutMs: timeout ?? callTimeoutMs });
  const timeoutMs = timeout ?? namedLogTimeoutMs;
  const named = log === undefined ? await namedLogsOf(client, timeoutMs) : [];
  return { cursors, others: await consumersIn(client, named, timeoutMs) };
}
