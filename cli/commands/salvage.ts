/** `loglog salvage`: bootstraps a new cluster from the stores of state machines whose log is lost. */
import { Command } from 'commander';
import { parsePath } from '../../common/paths.js';
import { printable } from '../../common/printable.js';
import { salvage } from '../../embed/salvage.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption, parseBytes } from '../shared/command-options.js';
import { printLines } from '../shared/output.js';

interface SalvageOptions extends JsonOption {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
  readonly segmentBytes?: number;
}

export function salvageCommand(): Command {
  return new Command('salvage')
    .summary('create a new cluster from state stores whose log is lost')
    .description(
      'Create a single-node cluster with the content of the given stores: streams and jobs in the data ' +
        'directory of a stopped node, and the directories or SQLite databases of your own state machines. ' +
        'Other entries, cursors and named logs are not included. The content of the stores is not changed. ' +
        'After an interruption, run the command again.',
    )
    .argument('<stores...>', 'one store of each state machine')
    .requiredOption('--data <directory>', 'new data directory; must be empty', parsePath)
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the new cluster')
    .option('--segment-bytes <bytes>', 'segment file size, if the nodes set one', parseBytes)
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples(
        'loglog salvage damaged/streams damaged/jobs --data loglog-data --id n1 --cluster-name loglog',
      ),
    )
    .action(async (paths: readonly string[], options: SalvageOptions) => {
      const { data, id, clusterName, segmentBytes: segmentBytesMax, json } = options;
      const salvaged = await salvage(paths, data, { id, clusterName, segmentBytesMax });
      if (json) return printLines(...salvaged.map((each) => JSON.stringify(each)));
      await printLines(
        ...salvaged.map(
          ({ machine, applied }) =>
            `salvaged machine ${printable(machine)} as of offset ${applied}`,
        ),
        `start the node with --id ${id} --cluster-name ${clusterName} --data ${data}, and your own machines with empty stores`,
      );
    });
}
