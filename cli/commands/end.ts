/** `loglog end`: prints the end offset of the log. */
import type { Command } from 'commander';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  callTimeoutMs,
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { printResult } from '../shared/output.js';

export function endCommand(): Command {
  return commandOnCluster('end', 'print the end offset of the log')
    .addOption(logOption())
    .description(
      "Print the end offset of the last entry. Pass it to 'loglog append --expect' for a " +
        'conditional append.',
    )
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog append mine --expect $(loglog end)'))
    .action((options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        const { end, dataEnd, lineage } = await client.end({
          timeoutMs: options.timeout ?? callTimeoutMs,
        });
        await printResult(options, { end, dataEnd, lineage }, String(dataEnd));
      }),
    );
}
