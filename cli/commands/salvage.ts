/** `loglog salvage`: builds a new cluster, or new named logs, from the stores of state machines whose log is lost. */
import { Command } from 'commander';
import { parsePath } from '../../common/paths.js';
import { printable } from '../../common/printable.js';
import type { Salvaged } from './salvage/salvage-logs.js';
import { salvage } from './salvage/salvage-logs.js';
import { environment } from './salvage/seeds.js';
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import { registerMachineLog, systemDisk, whileLocked } from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption, parseBytes, parseLogName } from '../shared/command-options.js';
import { adoptionAdvice } from '../shared/log-selection.js';
import { printLines, warn } from '../shared/output.js';

interface SalvageOptions extends JsonOption {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
  readonly segmentBytes?: number;
  readonly log?: string;
}

export function salvageCommand(): Command {
  return new Command('salvage')
    .summary('rebuild a cluster or a log from the stores of its state machines')
    .description(
      'Create a single-node cluster with the content of the given stores: streams and jobs in the data ' +
        'directory of a stopped node, and the directories or SQLite databases of your own state machines. ' +
        'The shards in streams/shards are included, and so are the replicas in the directory logs of --data. If --data is the directory of a stopped node, rebuild ' +
        'the shards or named logs of the given stores there instead, or with --log _machines that log. Other entries and cursors are not ' +
        'included. The content of the stores is not changed. After an interruption, run the command again.',
    )
    .argument('<stores...>', 'one store of each state machine')
    .requiredOption(
      '--data <directory>',
      'new data directory, or that of a stopped node',
      parsePath,
    )
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the cluster')
    .option(
      '--log <name>',
      'name of the log of these stores, if the node does not know it',
      parseLogName,
    )
    .option(
      '--segment-bytes <bytes>',
      'segment file size of a new cluster, if the nodes set one',
      parseBytes,
    )
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples(
        'loglog salvage damaged/streams damaged/jobs --data loglog-data --id n1 --cluster-name loglog',
        'loglog salvage loglog-data/streams/shards/* --data loglog-data --id n1 --cluster-name loglog',
      ),
    )
    .action(async (paths: readonly string[], options: SalvageOptions) => {
      const { data, id, clusterName, segmentBytes: segmentBytesMax, log, json } = options;
      const cluster = { id, clusterName, segmentBytesMax };
      const omitted: string[] = [];
      const salvaged = await salvage(paths, data, cluster, {
        log,
        onWarning(message, logs = []) {
          warn(message);
          omitted.push(...logs);
        },
      });
      const isAdopted =
        log === machineLogName &&
        (await whileLocked(systemDisk, data, () => registerMachineLog(environment, data)));
      await printLines(
        ...(json
          ? salvaged.map((each) => JSON.stringify(each))
          : [...salvaged.map(salvagedLine), ...(isAdopted ? [] : nextSteps(salvaged, options))]),
      );
      if (omitted.length === 0) return;
      const message = `the new cluster in ${data} can start, but lacks the logs ${omitted.join(', ')}; follow the warnings above, or continue without them`;
      throw new LogLogError('UNAVAILABLE', message);
    });
}

function salvagedLine({ machine, log, applied, store }: Salvaged): string {
  const subject = `machine ${printable(machine)}${log === undefined ? '' : ` of log ${log}`}`;
  if (store === undefined) return `created ${subject}, which had no streams`;
  const source = log === undefined ? '' : ` from ${printable(store)}`;
  return `salvaged ${subject} as of offset ${applied}${source}`;
}

function nextSteps(
  salvaged: readonly Salvaged[],
  { id, clusterName, data }: SalvageOptions,
): string[] {
  const named = salvaged.filter(({ log }) => log !== undefined);
  const lost = 'entries that are not commands of these machines, and cursors, were not salvaged';
  if (named.length === salvaged.length) return [lost, adoptionAdvice('--all')];
  return [
    `${lost}; neither were named logs without a replica in ${data}, other than shards`,
    `start the node with --id ${id} --cluster-name ${clusterName} --data ${data}, and your own machines with empty stores`,
  ];
}
