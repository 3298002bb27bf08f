/** `loglog cursors`: lists the named cursors and their lag. */
import type { Command } from 'commander';
import { formatSize } from '../../common/wording.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  callTimeoutMs,
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { formatTable, printResult } from '../shared/output.js';

export function cursorsCommand(): Command {
  return commandOnCluster('cursors', 'list consumer cursors and their lag')
    .addOption(logOption())
    .description('List the named cursors with their offsets and their lag.')
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog cursors', 'loglog cursors --json | jq .cursors'))
    .action((options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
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
        await printResult(
          options,
          { cursors },
          ...formatTable([['name', 'offset', 'lag'], ...rows]),
        );
      }),
    );
}
