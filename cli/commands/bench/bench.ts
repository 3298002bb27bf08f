/** `loglog bench`: measures a cluster, then checks that the log holds what was appended. */
import { Command, Option } from 'commander';
import type { Client } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { entryBytesMax } from '../../../proto/limits.js';
import { appendFor, bulkFor, fill, readAllOf, tailFor } from './client-load.js';
import type { LedgerCheck, Ledger } from './ledger.js';
import type { Report } from './measurement.js';
import { checkLine, observed, reportJson, reportLines } from './measurement.js';
import type { JsonOption } from '../../shared/command-options.js';
import {
  callTimeoutMs,
  clusterOption,
  examples,
  invalid,
  jsonOption,
  logOption,
  parseBytes,
  parseCount,
  parseNodes,
  parseSeconds,
  timeoutOption,
  withClient,
} from '../../shared/command-options.js';
import { untilLeader, withTemporaryCluster } from '../../serve/local-cluster.js';
import { printLines } from '../../shared/output.js';
import { startProgress } from '../../shared/progress.js';

const warmUpSeconds = 1;
const secondsDefault = 10;
const entryBytesDefault = 1024;
const inFlightDefault = 256;
const inFlightMax = 65_536;
const totalBytesDefault = 256 * 2 ** 20;
const rateMax = 1_000_000;
const nodesDefault = 3;

/** Each entry in flight has its own buffer. */
const buffersBytesMax = 2 ** 30;

interface BenchOptions extends JsonOption {
  /** Undefined measures a temporary cluster. */
  readonly cluster?: readonly string[];
  readonly log?: string;
  readonly nodes?: number;
  readonly timeout?: number;
  readonly size?: number;
  readonly seconds?: number;
  readonly data?: string;
}

export function benchCommand(): Command {
  return new Command('bench')
    .summary('benchmark a cluster')
    .description(
      'Benchmark a cluster, then verify the appended entries. Without --cluster, a temporary ' +
        'local cluster is used.',
    )
    .addCommand(appendBenchCommand())
    .addCommand(readBenchCommand())
    .addCommand(tailBenchCommand())
    .addHelpText(
      'after',
      examples('loglog bench append --size 100', 'loglog bench tail --cluster 127.0.0.1:7600'),
    );
}

interface AppendOptions extends BenchOptions {
  readonly concurrency: number | 'max';
}

function appendBenchCommand(): Command {
  return withCommonOptions(new Command('append'))
    .summary('measure append throughput and latency')
    .description('Measure the throughput and latency of appends.')
    .addOption(
      new Option('--concurrency <count>', 'entries in flight, or max for as many as possible')
        .argParser(parseConcurrency)
        .default(inFlightDefault),
    )
    .addOption(secondsOption('10'))
    .addHelpText(
      'after',
      examples('loglog bench append --concurrency 1', 'loglog bench append --concurrency max'),
    )
    .action((options: AppendOptions, command: Command) => {
      const { concurrency, size = entryBytesDefault } = options;
      if (concurrency !== 'max' && concurrency * size > buffersBytesMax) {
        throw invalid('--concurrency times --size must be at most 1 GiB');
      }
      return run(options, command, (client) => benchAppend(client, options));
    });
}

async function benchAppend(
  client: Client,
  { concurrency, size = entryBytesDefault, seconds = secondsDefault }: AppendOptions,
): Promise<Report> {
  const { result, nodes } = await observed(client, 'appending', (onStart) => {
    const common = { entryBytes: size, seconds, warmUpSeconds, onStart };
    return concurrency === 'max'
      ? bulkFor(client, common)
      : appendFor(client, { ...common, inFlight: concurrency });
  });
  return {
    settings: { bench: 'append', entryBytes: size, concurrency },
    measured: result,
    timed: [{ name: 'latencyMs', what: 'append to acknowledgement', latency: result.latencyMs }],
    nodes,
    check: await readBack(client, result.ledger),
  };
}

interface ReadOptions extends BenchOptions {
  readonly total?: number;
}

function readBenchCommand(): Command {
  return withCommonOptions(new Command('read'))
    .summary('measure read throughput')
    .description('Measure read throughput over the whole log, in one pass or for --seconds.')
    .addOption(
      new Option(
        '--total <bytes>',
        'data to load into the temporary cluster (default: 256MiB)',
      ).argParser(parseBytes),
    )
    .addOption(secondsOption('one pass over the log'))
    .addHelpText('after', examples('loglog bench read --size 100 --total 64MiB'))
    .action((options: ReadOptions, command: Command) =>
      run(options, command, (client, isTemporary) => benchRead(client, isTemporary, options)),
    );
}

async function benchRead(
  client: Client,
  isTemporary: boolean,
  { size, total, seconds }: ReadOptions,
): Promise<Report> {
  if (!isTemporary && (size ?? total) !== undefined) {
    throw invalid('--size and --total fill a temporary cluster; omit them with --cluster');
  }
  const entryBytes = isTemporary ? (size ?? entryBytesDefault) : null;
  const check = entryBytes === null ? null : await fillAndCheck(client, entryBytes, total);
  const { result, nodes } = await observed(client, 'reading', (onStart) =>
    readAllOf(client, { ...(seconds !== undefined && { seconds }), warmUpSeconds, onStart }),
  );
  const { passes, entriesInLog } = result;
  if (check !== null && entriesInLog !== null && entriesInLog !== check.appended) {
    const message = `${check.appended} entries were appended, but ${entriesInLog} were read`;
    throw new LogLogError('DATA_CORRUPT', message);
  }
  const settings = { bench: 'read', entryBytes, passes };
  return { settings, measured: result, timed: [], nodes, check };
}

async function fillAndCheck(
  client: Client,
  entryBytes: number,
  totalBytes = totalBytesDefault,
): Promise<LedgerCheck> {
  const progress = startProgress('filling', totalBytes);
  const onProgress = (bytes: number) => progress.update(bytes);
  const filling = fill(client, { entryBytes, totalBytes, onProgress });
  const ledger = await filling.finally(() => progress.stop());
  return readBack(client, ledger);
}

interface TailOptions extends BenchOptions {
  readonly rate?: number;
}

function tailBenchCommand(): Command {
  return withCommonOptions(new Command('tail'))
    .summary('measure end-to-end latency')
    .description(
      'Measure the latency from an append to its delivery to a reader on a follower, with one ' +
        'append in flight.',
    )
    .addOption(
      new Option('--rate <count>', 'maximum appends per second (default: no limit)').argParser(
        (text) => parseCount('rate', text, rateMax),
      ),
    )
    .addOption(secondsOption('10'))
    .addHelpText('after', examples('loglog bench tail --rate 100'))
    .action((options: TailOptions, command: Command) =>
      run(options, command, (client) => benchTail(client, options)),
    );
}

async function benchTail(
  client: Client,
  { rate, size = entryBytesDefault, seconds = secondsDefault }: TailOptions,
): Promise<Report> {
  const { result, nodes } = await observed(client, 'tailing', (onStart) => {
    const common = { entryBytes: size, seconds, warmUpSeconds, onStart };
    return tailFor(client, rate === undefined ? common : { ...common, rate });
  });
  const { fromCallMs, fromAcknowledgementMs, node } = result;
  return {
    settings: { bench: 'tail', entryBytes: size, rate: rate ?? null, node },
    measured: result,
    timed: [
      { name: 'fromCallMs', what: 'append to arrival', latency: fromCallMs },
      {
        name: 'fromAcknowledgementMs',
        what: 'acknowledgement to arrival',
        latency: fromAcknowledgementMs,
      },
    ],
    nodes,
    check: await readBack(client, result.ledger),
  };
}

async function readBack(client: Client, ledger: Ledger): Promise<LedgerCheck> {
  const { from, to } = ledger.range;
  const progress = startProgress('checking', to - from);
  const onRead = (offset: number) => progress.update(offset - from);
  return ledger.compare(client.read({ from, to }), onRead).finally(() => progress.stop());
}

function secondsOption(byDefault: string): Option {
  const description = `how long to measure, after a warm-up of 1 s (default: ${byDefault})`;
  return new Option('--seconds <count>', description).argParser(parseSeconds);
}

function withCommonOptions(command: Command): Command {
  return command
    .addOption(
      new Option('--size <bytes>', 'size of an entry (default: 1KiB)').argParser(parseEntryBytes),
    )
    .addOption(
      new Option('--nodes <count>', 'size of the temporary cluster (default: 3)').argParser(
        parseNodes,
      ),
    )
    .addOption(clusterOption().default(undefined))
    .addOption(logOption())
    .addOption(jsonOption())
    .addOption(timeoutOption('connecting and leader election', '10s'));
}

/** Prints the report. Throws DATA_CORRUPT if the log does not hold what was appended. */
async function run(
  options: BenchOptions,
  command: Command,
  work: (client: Client, isTemporary: boolean) => Promise<Report>,
): Promise<void> {
  const { data, nodes, json } = options;
  const cluster = data === undefined ? options.cluster : [];
  if (
    nodes !== undefined &&
    (data !== undefined || command.getOptionValueSource('cluster') === 'cli')
  ) {
    throw invalid('--nodes starts a cluster, --cluster uses a running one; choose one of them');
  }
  if (options.log !== undefined && (nodes !== undefined || cluster === undefined)) {
    throw invalid('--log requires a running cluster; set --cluster');
  }
  // --nodes outranks LOGLOG_CLUSTER.
  const report =
    nodes === undefined && cluster !== undefined
      ? await withLeader(cluster, options, (client) => work(client, false))
      : await withTemporaryCluster(
          { count: nodes ?? nodesDefault, name: 'bench' },
          ({ addresses }, signal) =>
            withLeader(addresses, options, (client) => {
              // Ends the work after an interrupt, and the progress that it shows.
              const close = () => void client.close({ timeoutMs: 1 }).catch(() => {});
              signal.addEventListener('abort', close);
              return work(client, true);
            }),
        );
  await printLines(...(json ? [JSON.stringify(reportJson(report))] : reportLines(report)));
  const { check } = report;
  if (check !== null && !check.ok) throw new LogLogError('DATA_CORRUPT', checkLine(check));
}

function withLeader<T>(
  cluster: readonly string[],
  options: BenchOptions,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const { timeout = callTimeoutMs } = options;
  return withClient({ ...options, cluster, timeout }, async (client) => {
    await untilLeader(client, timeout);
    return work(client);
  });
}

function parseEntryBytes(text: string): number {
  const bytes = parseBytes(text);
  if (bytes <= entryBytesMax) return bytes;
  throw invalid(`--size must be at most ${entryBytesMax} bytes, got ${text}`);
}

function parseConcurrency(text: string): number | 'max' {
  return text === 'max' ? text : parseCount('concurrency', text, inFlightMax);
}
