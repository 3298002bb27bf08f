/** `loglog restore`: begins a new cluster with the log of a backup. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { systemClock, systemRandom } from '../common/system.js';
import { restoreBackup, systemDisk } from '../server/index.js';
import type { JsonOption } from './command-options.js';
import { examples, jsonOption } from './command-options.js';
import { printLines } from './output.js';
import { parsePath } from './paths.js';

interface RestoreCommandOptions extends JsonOption {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
}

export function restoreCommand(): Command {
  return new Command('restore')
    .summary('restore a backup as a new cluster')
    .description(
      'Create a single-node cluster from a backup. Offsets are preserved, and the backup is not ' +
        'modified.',
    )
    .argument('<backup>', "directory written by 'loglog backup'")
    .requiredOption('--data <directory>', 'new data directory; must be empty', parsePath)
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the new cluster')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples('loglog restore /backup/orders --data data --id n1 --cluster-name orders-2'),
    )
    .action(async (backup: string, options: RestoreCommandOptions) => {
      const { data, id, clusterName, json } = options;
      await access(backup);
      const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
      const endOffset = await restoreBackup(environment, backup, data, { id, clusterName });
      await printLines(
        json
          ? JSON.stringify({ endOffset })
          : `${id} is the only member of ${clusterName}; restored up to offset ${endOffset}`,
      );
    });
}
