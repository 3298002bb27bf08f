/** `loglog streams`: administration of the named streams. */
import { Command } from 'commander';
import { Streams } from '../index.js';
import { examples, withClient } from './command-options.js';
import { printLines } from './output.js';
import type { StreamsCommandOptions } from './stream-data.js';
import { appendCommand, listCommand, streamsSubcommand, tailCommand } from './stream-data.js';

export function streamsCommand(): Command {
  return new Command('streams')
    .summary('read, write and administer streams')
    .description('Read, write and administer the named streams of a cluster.')
    .addCommand(listCommand())
    .addCommand(appendCommand())
    .addCommand(tailCommand())
    .addCommand(tieringCommand())
    .addHelpText(
      'after',
      examples(
        'loglog streams append notes --create text/plain hello',
        'loglog streams tail notes',
      ),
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
        await printLines(
          options.json ? JSON.stringify({ tiering: true }) : 'stream tiering is enabled',
        );
      }),
    );
}
