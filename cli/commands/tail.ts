/** `loglog tail`: prints entries as lines or JSON. */
import { Command, Option } from 'commander';
import { printable } from '../../common/printable.js';
import type { Client, Entry, ReadOptions } from '../../index.js';
import { lineOf } from '../../streams/entry-decoder.js';
import type { ClusterOptions, JsonOption, NodeOption } from '../shared/command-options.js';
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
} from '../shared/command-options.js';
import type { RecordsOption } from '../shared/entry-reading.js';
import { isShown, operationsOf, readEntries, recordsOption } from '../shared/entry-reading.js';
import { frameEntry } from '../shared/frames.js';
import { Output } from '../shared/output.js';
import { findLast, findTime } from '../../client/read/tail-start.js';

interface TailCommandOptions extends ClusterOptions, NodeOption, JsonOption, RecordsOption {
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
        'control characters are escaped, and the records of streams, keys, jobs and state machines are decoded.',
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
    .addOption(recordsOption().default('raw', 'decode on a terminal without --json, otherwise raw'))
    .addOption(jsonOption())
    .addOption(lineageOption())
    .addOption(nodeOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText(
      'after',
      examples(
        'loglog tail --follow --from end',
        'loglog tail --json --limit 10',
        'loglog tail --records decode --last 20',
      ),
    )
    .action((given: TailCommandOptions, command: Command) => {
      const isForPerson = process.stdout.isTTY && !given.json;
      const decodes = isForPerson && command.getOptionValueSource('records') === 'default';
      const options: TailCommandOptions = decodes ? { ...given, records: 'decode' } : given;
      return withClient(options, (client) =>
        withinDeadline(options.timeout, (signal) => tail(client, options, signal)),
      );
    });
}

async function tail(
  client: Client,
  options: TailCommandOptions,
  deadline: AbortSignal,
): Promise<void> {
  const output = new Output();
  // A write fails after the loop has begun to wait for the next entry, which may never come.
  const signal = AbortSignal.any([deadline, output.ended]);
  const { last, lineage, follow, node, records } = options;
  const from = await startOf(client, options, { node, signal });
  // Entries appended while this runs must not increase the number printed.
  const { limit = follow ? undefined : last } = options;
  // Hidden entries do not count.
  const range = { from, lineage, follow, node, signal, ...(records !== 'hide' && { limit }) };
  let left = limit ?? Infinity;
  try {
    for await (const entry of readEntries(client, range, options)) {
      if (!isShown(entry, options)) continue;
      for (const part of partsOf(entry, options)) await output.write(part);
      left -= 1;
      if (output.closed || left === 0) break;
    }
  } catch (error) {
    if (!output.ended.aborted) throw error;
  }
  await output.flush();
}

function partsOf(entry: Entry, options: TailCommandOptions): readonly (Buffer | string)[] {
  const { offset, end, time, data } = entry;
  const decoded = operationsOf(entry, options);
  if (options.json) {
    const operations = decoded?.map((each) => ({ ...each, data: each.data.toString('base64') }));
    const json = JSON.stringify({ offset, end, time, data: data.toString('base64'), operations });
    return [`${operations === undefined ? json : printable(json)}\n`];
  }
  if (decoded !== undefined) return decoded.map((operation) => `${lineOf(operation)}\n`);
  if (!process.stdout.isTTY) return frameEntry(data, 'line');
  return [`${data.toString().split('\t').map(printable).join('\t')}\n`];
}

function startOf(
  client: Client,
  options: TailCommandOptions,
  place: Pick<ReadOptions, 'node' | 'signal'>,
): Promise<ReadOptions['from']> | ReadOptions['from'] {
  const { from, last, since } = options;
  if (last !== undefined) return findLast(client, last, place, (entry) => isShown(entry, options));
  if (since !== undefined) return findTime(client, since, place);
  return from;
}
