/** `loglog reset`: prepares a stopped node to join a cluster that was recovered or restored on another node. */
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { Command } from 'commander';
import { parsePath } from '../../common/paths.js';
import { resetNode, systemDisk } from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption } from '../shared/command-options.js';
import { handOver, ownerOf } from '../shared/file-owner.js';
import { printResult } from '../shared/output.js';

export function resetCommand(): Command {
  return new Command('reset')
    .summary('prepare a node to join a recovered cluster')
    .description(
      'Set aside the identity, the default log and the stores of a stopped node, so that it can join a cluster that was recovered ' +
        'or restored on another node. Its replicas of other logs stay in use. Nothing is deleted.',
    )
    .requiredOption('--data <directory>', 'data directory of the stopped node', parsePath)
    .addOption(jsonOption())
    .addHelpText('after', examples('loglog reset --data /var/lib/loglog'))
    .action(async (options: JsonOption & { readonly data: string }) => {
      const { data } = options;
      await access(data);
      const owner = await ownerOf(join(data, 'identity'));
      const previous = await resetNode(systemDisk, data);
      await handOver(data, owner);
      await printResult(
        options,
        { directory: data, previous },
        previous === undefined
          ? `${data} has no default log, and is unchanged`
          : `moved the default log and the stores to ${previous}; start the node so that it joins the cluster, or restore with --log _default, and delete that directory when the cluster is healthy`,
      );
    });
}
