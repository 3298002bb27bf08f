/** `loglog streams`: administration of the named streams. */
import { Command, Option } from 'commander';
import { Streams } from '../../../index.js';
import { logsMax } from '../../../proto/logs.js';
import { examples, parseCount, withClient } from '../../shared/command-options.js';
import { printLines, printResult } from '../../shared/output.js';
import { checkUpgradeStep } from '../../shared/upgrade-guard.js';
import type { StreamsCommandOptions } from './stream-data.js';
import {
  appendSubcommand,
  deleteSubcommand,
  listSubcommand,
  showSubcommand,
  openStreams,
  streamsSubcommand,
  tailSubcommand,
  withStreams,
} from './stream-data.js';

export function streamsCommand(): Command {
  return new Command('streams')
    .summary('read, write and administer streams')
    .description('Read, write and administer the named streams of a cluster.')
    .addCommand(listSubcommand())
    .addCommand(showSubcommand())
    .addCommand(appendSubcommand())
    .addCommand(tailSubcommand())
    .addCommand(deleteSubcommand())
    .addCommand(shardCommand())
    .addCommand(tieringCommand())
    .addCommand(upgradeCommand())
    .addHelpText(
      'after',
      examples(
        'loglog streams append notes --create text/plain hello',
        'loglog streams tail notes',
      ),
    );
}

function shardCommand(): Command {
  return streamsSubcommand('shard', 'loglog streams shard chats/ --logs 12')
    .summary('spread the streams under a prefix over several logs')
    .description(
      'Create logs for the streams under a prefix that has none yet, and print their names. ' +
        'The path segment after the prefix selects the log. This cannot be undone or changed.',
    )
    .argument('<prefix>', "ends with a slash; '' for all streams")
    .addOption(
      new Option('--logs <count>', 'number of logs')
        .argParser((text) => parseCount('logs', text, logsMax))
        .makeOptionMandatory(),
    )
    .action((prefix: string, options: StreamsCommandOptions & { logs: number }) =>
      withStreams(options, async (streams) => {
        const logs = await streams.shard(prefix, { logs: options.logs });
        await printLines(...(options.json ? [JSON.stringify({ prefix, logs })] : logs));
      }),
    );
}

function upgradeCommand(): Command {
  return streamsSubcommand('upgrade', 'loglog streams upgrade')
    .summary('enable the stream features of this release')
    .description(
      'Enable stream limits, consumer groups and batched appends for streams that an earlier release has used. This cannot be undone. ' +
        'Upgrade every application that opens the streams first: earlier releases stop with FORMAT_UNKNOWN.',
    )
    .action((options: StreamsCommandOptions) =>
      withClient(options, async (client, attached) => {
        await checkUpgradeStep(attached);
        await using streams = await openStreams(client);
        await streams.upgrade();
        await printResult(options, { upgraded: true }, 'the streams are upgraded');
      }),
    );
}

function tieringCommand(): Command {
  return streamsSubcommand('enable-tiering', 'loglog streams enable-tiering')
    .summary('let old stream data move to the archive')
    .description(
      'Let old stream data leave the local stores and be read from the archive. This cannot be undone. ' +
        'Upgrade every application that opens the streams first: version 0.1.0 stops with FORMAT_UNKNOWN.',
    )
    .action((options: StreamsCommandOptions) =>
      withClient(options, async (client) => {
        await Streams.enableTiering(client);
        await printResult(options, { tiering: true }, 'stream tiering is enabled');
      }),
    );
}
