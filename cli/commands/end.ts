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
      'Print the end offset of the last entry, or its position. Pass the position to ' +
        "'loglog append --expect' for a conditional append, or to --from to read later entries.",
    )
    .option('--position', 'print the position, which also identifies the cluster and its history')
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog append mine --expect $(loglog end --position)'))
    .action((options: ClusterOptions & JsonOption & { readonly position?: true }) =>
      withClient(options, async (client) => {
        const { end, dataEnd, lineage, position } = await client.end({
          timeoutMs: options.timeout ?? callTimeoutMs,
        });
        const text = options.position ? position : String(dataEnd);
        await printResult(options, { end, dataEnd, lineage, position }, text);
      }),
    );
}
