/** `loglog tail`: prints entries as lines or JSON. */
import { Command, Option } from 'commander';
import { printable } from '../common/printable.js';
import type { Client, ReadOptions } from '../index.js';
import type { ClusterOptions, JsonOption, NodeOption } from './command-options.js';
import {
  clusterOption,
  examples,
  jsonOption,
  logOption,
  lineageOption,
  nodeOption,
  parseLimit,
  parsePosition,
  parseTime,
  timeoutOption,
  withClient,
  withinDeadline,
} from './command-options.js';
import { frameEntry } from './frames.js';
import { Output } from './output.js';
import { findLast, findTime } from '../client/tail-start.js';

interface TailCommandOptions extends ClusterOptions, NodeOption, JsonOption {
  readonly from: number | 'start' | 'end';
  readonly lineage?: number;
  readonly last?: number;
  readonly since?: Date;
  readonly limit?: number;
  readonly follow?: true;
}

export function tailCommand(): Command {
  return new Command('tail')
    .summary('print entries, one per line')
    .description(
      'Print entries, one per line, from an offset to the end of the log. On a terminal, ' +
        'control characters are escaped.',
    )
    .addOption(
      new Option('--from <offset>', "start offset, 'start' or 'end'")
        .argParser(parsePosition)
        .default('start'),
    )
    .addOption(
      new Option('-n, --last <count>', 'start this many entries before the end')
        .argParser(parseLimit)
        .conflicts(['from', 'since']),
    )
    .addOption(
      new Option(
        '--since <time>',
        'start at an age (10m), a Unix time or an ISO 8601 date (UTC unless it has a zone)',
      )
        .argParser(parseTime)
        .conflicts('from'),
    )
    .option('-f, --follow', 'keep printing new entries until interrupted')
    .addOption(new Option('--limit <count>', 'stop after this many entries').argParser(parseLimit))
    .addOption(jsonOption())
    .addOption(lineageOption())
    .addOption(nodeOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText(
      'after',
      examples('loglog tail --follow --from end', 'loglog tail --json --limit 10'),
    )
    .action((options: TailCommandOptions) =>
      withClient(options, (client) =>
        withinDeadline(options.timeout, async (signal) => {
          const output = new Output();
          const { last, lineage, follow, node } = options;
          const from = await startOf(client, options, { node, signal });
          // What is appended while this runs must not make the last entries more.
          const { limit = follow ? undefined : last } = options;
          const range = { from, lineage, limit, follow, node, signal };
          for await (const { offset, end, time, data } of client.read(range)) {
            if (options.json) {
              await output.line(
                JSON.stringify({ offset, end, time, data: data.toString('base64') }),
              );
            } else if (process.stdout.isTTY) {
              await output.line(data.toString().split('\t').map(printable).join('\t'));
            } else {
              for (const part of frameEntry(data, 'line')) await output.write(part);
            }
            if (output.closed) break;
          }
          await output.flush();
        }),
      ),
    );
}

function startOf(
  client: Client,
  { from, last, since }: TailCommandOptions,
  place: Pick<ReadOptions, 'node' | 'signal'>,
): Promise<ReadOptions['from']> | ReadOptions['from'] {
  if (last !== undefined) return findLast(client, last, place);
  if (since !== undefined) return findTime(client, since, place);
  return from;
}
