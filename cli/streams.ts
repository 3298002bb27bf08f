/** `loglog streams`: administration of the named streams. */
import { Command } from 'commander';
import { Streams } from '../index.js';
import {
  clusterOption,
  examples,
  jsonOption,
  timeoutOption,
  withClient,
} from './command-options.js';
import { printLines } from './output.js';

type Options = Parameters<typeof withClient>[0] & { readonly json?: true };

export function streamsCommand(): Command {
  const example = examples('loglog streams enable-tiering');
  const enable = new Command('enable-tiering')
    .summary('let old stream data move to the archive')
    .description(
      'Let old stream data leave the local stores and be read from the archive. This cannot be undone. ' +
        'Upgrade every application that opens the streams first: version 0.1.0 stops with FORMAT_UNKNOWN.',
    )
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(timeoutOption('connecting'))
    .addHelpText('after', example)
    .action((options: Options) =>
      withClient(options, async (client) => {
        await Streams.enableTiering(client);
        await printLines(
          options.json ? JSON.stringify({ tiering: true }) : 'stream tiering is enabled',
        );
      }),
    );
  return new Command('streams')
    .summary('administer HTTP streams')
    .description('Administer the HTTP streams of a cluster.')
    .addCommand(enable)
    .addHelpText('after', example);
}
