/** `loglog cursors`: lists the named cursors and their lag. */
import type { Command } from 'commander';
import { consumersIn, namedLogsOf } from '../../console/backend/checks/consumer-lags.js';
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

export function cursorsCommand(): Command {
  return commandOnCluster('cursors', 'list consumer cursors and their lag')
    .addOption(logOption())
    .description(
      'List the cursors of a log with their offsets and their lag. Without --log, also list the consumers of every named log.',
    )
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog cursors', 'loglog cursors --json | jq .cursors'))
    .action((options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        const timeoutMs = options.timeout ?? callTimeoutMs;
        const cursors = await client.cursors({ timeoutMs });
        const named = options.log === undefined ? await namedLogsOf(client, timeoutMs) : [];
        const others = await consumersIn(client, named, timeoutMs);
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
