/** `loglog reclaim`: turns reclaiming on in a cluster that predates it, or that has kept its history. */
import type { Command } from 'commander';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  commandOnCluster,
  examples,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { printResult } from '../shared/output.js';

const timeoutMsDefault = 30_000;

export function reclaimCommand(): Command {
  return commandOnCluster(
    'reclaim',
    'reclaim the space of deleted streams and old machine commands',
  )
    .description(
      'From now on, let all logs delete the entries of streams and state machines that snapshots have ' +
        'superseded. Your own entries are kept. New clusters do this from the start. The command finalizes ' +
        'the upgrade to this release, which rules out a rollback.',
    )
    .addOption(timeoutOption('the request', '30s'))
    .addHelpText('after', examples('loglog reclaim'))
    .action((options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        await client.reclaim({ timeoutMs: options.timeout ?? timeoutMsDefault });
        await printResult(options, { reclaims: true }, 'reclaiming is on');
      }),
    );
}
