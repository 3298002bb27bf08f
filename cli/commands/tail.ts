/** `loglog tail`: prints entries as lines or JSON. */
import { Command, Option } from 'commander';
import { LogContent } from '../../client/checks/log-content.js';
import { asLogLogError } from '../../proto/errors.js';
import { printable } from '../../common/printable.js';
import type { Client, Entry, ReadOptions } from '../../index.js';
import { machineLogName } from '../../proto/machine-log.js';
import type { DecodedOperation } from '../../streams/entry-decoder.js';
import { decodeEntry, isRecord, lineOf } from '../../streams/entry-decoder.js';
import type { BatchTarget, ExecOption } from '../shared/batch-target.js';
import { batchTargetFor, execOption } from '../shared/batch-target.js';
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
import { withOutageNotices } from '../shared/outage-notices.js';
import { frameEntry } from '../shared/frames.js';
import { Output } from '../shared/output.js';
import { Interruption } from '../shared/interruption.js';
import { tuneV8 } from '../shared/v8.js';
import type { Parts } from './cursors/tail-cursor.js';
import { tailCursor } from './cursors/tail-cursor.js';

/** The names, offsets, position and time in a line of `--json`. */
const jsonFieldsBytesMax = 155;

interface TailCommandOptions extends ClusterOptions, NodeOption, JsonOption, ExecOption {
  readonly from: string | number;
  readonly lineage?: number;
  readonly last?: number;
  readonly since?: Date;
  readonly cursor?: string;
  readonly limit?: number;
  readonly follow?: true;
}

export function tailCommand(): Command {
  return new Command('tail')
    .summary('print entries, one per line')
    .description(
      'Print entries, one per line, from an offset to the end of the log. On a terminal, ' +
        'control characters are escaped, and a log of state machines is decoded. With --log _machines, ' +
        'the records of streams, keys, jobs and state machines are always decoded.',
    )
    .addOption(
      new Option(
        '--from <position>',
        "start after this position, at an offset, or at 'start' or 'end'",
      )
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
    .option(
      '--cursor <name>',
      'resume at this cursor and move it, unless a consumer holds it; --from, --last and --since apply only if it is new',
    )
    .addOption(execOption('--cursor'))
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
      examples(
        'loglog tail --follow --from end',
        'loglog tail --log orders --cursor export --follow --exec ./import.sh',
        'loglog tail --json --limit 10',
        'loglog tail --log _machines --last 20',
      ),
    )
    .action((options: TailCommandOptions) => {
      const interruption = new Interruption('the latest entries will be printed again');
      const target = batchTargetFor('--cursor', options.cursor, options, interruption);
      const work = withClient(options, (client) =>
        withinDeadline(options.timeout, (signal) =>
          withOutageNotices(client, options, () =>
            tail(client, options, target, signal, interruption),
          ),
        ),
      );
      return interruption.around(work, options);
    });
}

async function tail(
  client: Client,
  options: TailCommandOptions,
  target: BatchTarget | undefined,
  deadline: AbortSignal,
  interruption: Interruption,
): Promise<void> {
  tuneV8();
  const { since, last, cursor, limit, lineage, follow, node } = options;
  const output = new Output();
  const from = (since ?? last) === undefined ? options.from : undefined;
  const range: ReadOptions = { from, since, last, limit, lineage, follow, node };
  const isTerminal = target?.isTerminal ?? process.stdout.isTTY;
  const style = { json: options.json === true, isTerminal };
  const mayDecode = options.log === machineLogName || (isTerminal && !options.json);
  const content = new LogContent(client, options.log);
  // A write fails after the loop has begun to wait for the next entry, which may never come.
  const signal = AbortSignal.any([deadline, output.ended]);
  const formatRecord = async (entry: Entry): Promise<Parts> => {
    const decoded = (await content.holdsMachines({ signal })) ? decodeEntry(entry.data) : undefined;
    return partsOf(entry, decoded, style);
  };
  const format = (entry: Entry): Parts | Promise<Parts> =>
    mayDecode && isRecord(entry.data) ? formatRecord(entry) : partsOf(entry, undefined, style);
  if (cursor !== undefined && target !== undefined)
    return tailCursor({
      client,
      cursor,
      range,
      target,
      interrupted: interruption.listen(),
      deadline,
      formattedBytesOf: ({ data }) => lineBytesOf(data, options),
      format,
    });
  try {
    for await (const entry of client.read({ ...range, signal })) {
      const parts = format(entry);
      const waiting = output.writeAll(parts instanceof Promise ? await parts : parts);
      if (waiting !== undefined) await waiting;
      if (output.ended.aborted) break;
    }
  } catch (error) {
    // `flush` reports a failed output.
    if (asLogLogError(error).code !== 'CANCELLED') throw error;
  } finally {
    await output.flush();
  }
}

/** Ignores the escapes for a terminal, and the decoding of records. */
function lineBytesOf({ length }: Buffer, { json }: TailCommandOptions): number {
  return json ? jsonFieldsBytesMax + Math.ceil(length / 3) * 4 : length + 1;
}

function partsOf(
  entry: Entry,
  decoded: readonly DecodedOperation[] | undefined,
  style: { readonly json: boolean; readonly isTerminal: boolean },
): Parts {
  const { offset, end, time, data } = entry;
  if (style.json) {
    const operations = decoded?.map((each) => ({ ...each, data: each.data.toString('base64') }));
    const json = JSON.stringify({
      offset,
      end,
      position: entry.position,
      time,
      data: data.toString('base64'),
      operations,
    });
    return [`${operations === undefined ? json : printable(json)}\n`];
  }
  if (decoded !== undefined) return decoded.map((operation) => `${lineOf(operation)}\n`);
  if (!style.isTerminal) return frameEntry(data, 'line');
  return [`${data.toString().split('\t').map(printable).join('\t')}\n`];
}
