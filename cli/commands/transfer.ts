/** `loglog transfer`: transfers leadership to another node. */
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

export function transferCommand(): Command {
  return commandOnCluster('transfer', 'transfer leadership to another node')
    .addOption(logOption())
    .description(
      'Transfer leadership to another node, for example before maintenance on the leader.',
    )
    .argument('<id>', 'the new leader')
    .addOption(timeoutOption('the transfer', '10s'))
    .addHelpText('after', examples('loglog transfer n2'))
    .action((id: string, options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        const timeoutMs = options.timeout ?? callTimeoutMs;
        const { leader, term } = await client.transfer(id, { timeoutMs });
        await printResult(options, { leader, term }, `${leader} leads, term ${term}`);
      }),
    );
}
