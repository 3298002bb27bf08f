/** `loglog append`: appends its arguments, or files or standard input split into entries. */
import { Command, Option } from 'commander';
import { randomUUID } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { internal } from '../../client/internal.js';
import type { Client, Position, Ticket, Writer } from '../../index.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';
import { bodyBytesMax, entryLengthBytes } from '../../proto/limits.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  clusterOption,
  examples,
  jsonOption,
  logOption,
  parseBytes,
  parseOffset,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import type { Framing } from '../shared/frames.js';
import { entriesOf, inputFrames, lineWarning } from '../shared/frames.js';
import { chunksOf } from '../shared/input-chunks.js';
import { Interruption } from '../shared/interruption.js';
import { Output, startProgress, warn } from '../shared/output.js';

/** How long an entry may wait for its acknowledgement without --timeout. */
const entryTimeoutMs = 30_000;

/** Entries in flight, or acknowledged and not printed yet. */
const entriesPendingMax = 65_536;

interface AppendCommandOptions extends ClusterOptions, JsonOption {
  readonly frame: (typeof inputFrames)[number];
  readonly split?: number;
  readonly expect?: number;
  readonly file?: readonly string[];
}

export function appendCommand(): Command {
  return new Command('append')
    .summary('append entries and print their offsets')
    .description(
      'Append entries. The offset of each entry is printed once a quorum has synced it to disk. ' +
        "Beside streams, keys or jobs, use a named log ('loglog logs create'): an entry in the default log stops the reclaiming of their disk space.",
    )
    .argument('[entries...]', 'entries as text (default: read standard input)')
    .option('--file <paths...>', 'read entries from these files')
    .addOption(
      new Option(
        '--frame <frame>',
        'one entry per line, per line without CR and byte order mark (text), per file (whole), or per length prefix (u32)',
      )
        .choices(inputFrames)
        .default('line'),
    )
    .addOption(
      new Option('--split <bytes>', 'split the input into entries of this size, such as 64KiB')
        .argParser(parseBytes)
        .conflicts('frame'),
    )
    .addOption(
      new Option(
        '--expect <offset>',
        "append atomically, and only if the log ends at this offset (see 'loglog end')",
      ).argParser(parseOffset),
    )
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(timeoutOption('each entry', '30s'))
    .addHelpText(
      'after',
      examples(
        'loglog append --log notes hello',
        'loglog append --log files --split 64KiB --file backup.tar',
      ),
    )
    .action(appendArguments);
}

/** Arguments are entries. Early builds read them as file names, which still works where it is unambiguous. */
async function appendArguments(
  texts: readonly string[],
  options: AppendCommandOptions,
  command: Command,
): Promise<void> {
  const stats = await Promise.all(texts.map((text) => stat(text).catch(() => undefined)));
  const files = texts.filter((_, index) => stats[index]?.isDirectory() === false);
  const isFramed = ['frame', 'split'].some((name) => command.getOptionValueSource(name) === 'cli');
  if (texts.length === 0 || (!isFramed && options.file === undefined)) {
    const [file] = files;
    if (file !== undefined)
      warn(`appending the text '${file}'; to append the contents of that file, use --file`);
    return runAppend(texts, options);
  }
  if (options.file !== undefined || files.length < texts.length) {
    throw new LogLogError(
      'CONFIG_INVALID',
      'entries given as arguments cannot be combined with --file, --frame or --split; to append a file, use --file',
    );
  }
  warn('file names as arguments are deprecated; use --file');
  return runAppend([], { ...options, file: files });
}

type Print = (position: Position) => Promise<void>;

/** After `stop`, it yields the complete entries that have been read, and then throws the reason of that signal. */
type Input = (stop: AbortSignal) => AsyncIterable<Buffer>;

interface EachOptions {
  readonly timeoutMs: number;
  readonly totalBytes: number | undefined;
  readonly print: Print;
  /** What messages call an entry of the input. */
  readonly unit: 'line' | 'entry';
  readonly interrupted: AbortSignal;
}

async function runAppend(texts: readonly string[], options: AppendCommandOptions): Promise<void> {
  const { file: files = [] } = options;
  const totalBytes = await lengthOf(files);
  const framing: Framing =
    options.split === undefined ? { type: options.frame } : { type: 'split', bytes: options.split };
  const input: Input = (stop) =>
    texts.length > 0 ? entriesOfTexts(texts) : entriesIn(files, framing, stop);
  const isLines = texts.length === 0 && (framing.type === 'line' || framing.type === 'text');
  const unit = isLines ? 'line' : 'entry';
  const { expect, timeout: timeoutMs = entryTimeoutMs } = options;
  const output = new Output();
  const interruption = new Interruption(
    'entries without a printed offset may or may not be stored',
  );
  const work = withClient(options, async (client) => {
    const interrupted = interruption.listen();
    let checked: Promise<void> | undefined;
    const print: Print = ({ offset, end }) => {
      if (options.log === undefined) checked ??= warnIfShared(client);
      return output.line(options.json ? JSON.stringify({ offset, end }) : String(offset));
    };
    try {
      if (expect === undefined)
        await appendEach(client, input, { timeoutMs, totalBytes, print, unit, interrupted });
      else await appendTogether(client, input(interrupted), { timeoutMs, expect, print });
    } catch (error) {
      if (error !== interrupted.reason) throw error;
      warn('interrupted; nothing was appended');
    }
    await checked;
  });
  const flushed = async (): Promise<void> => {
    try {
      await work;
    } finally {
      await output.flush();
    }
  };
  await interruption.around(flushed(), options);
}

/** Never rejects. The status needs no permission, and an acknowledgement has shown which node leads. */
async function warnIfShared(client: Client): Promise<void> {
  const node = client[internal].view.leader.id;
  const status = await client.status(node === undefined ? {} : { node }).catch(() => undefined);
  // Only a log with state machines has `space`.
  if (!status?.nodes.some((each) => each.reachable && each.space?.reclaims)) return;
  warn(
    "without a retention limit, an entry in the default log stops the reclaiming of disk space for streams, keys and jobs; use --log with a named log; to undo a mistake, run 'loglog reclaim'",
  );
}

/** Entries acknowledged before a failure stay in the log. After one, no more input is read. */
async function appendEach(client: Client, input: Input, options: EachOptions): Promise<void> {
  const { timeoutMs, totalBytes, print, unit, interrupted } = options;
  // Offsets and a progress bar would garble each other on one terminal.
  const progress = startProgress('appending', process.stdout.isTTY ? undefined : totalBytes);
  let bytesAcknowledged = 0;
  let stored = 0;
  const receipts = new Receipts(async (position, bytes) => {
    stored += 1;
    bytesAcknowledged += bytes;
    progress.update(bytesAcknowledged);
    await print(position);
  });
  const lastStored = (): string =>
    `${unit} ${stored} of the input is the last that is known to be stored`;
  try {
    const entries = input(AbortSignal.any([interrupted, receipts.signal]));
    await send(client, entries, receipts, timeoutMs).finally(() => progress.stop());
  } catch (error) {
    if (stored === 0 || !(error instanceof LogLogError)) throw error;
    if (error === interrupted.reason) return warn(`${error.message}; ${lastStored()}`);
    error.message += `; ${lastStored()}`;
    throw error;
  }
  if (receipts.count === 0) throw nothingToAppend();
}

async function send(
  client: Client,
  entries: AsyncIterable<Buffer>,
  receipts: Receipts,
  timeoutMs: number,
): Promise<void> {
  let writer: Writer | undefined;
  try {
    for await (const entry of entries) {
      if (receipts.failed) break;
      if (receipts.count === 0) {
        // A single entry needs no producer. The log remembers only so many of them.
        const durable = client.append(entry, { key: randomUUID(), timeoutMs });
        receipts.add({ durable }, entry.length);
        await receipts.settled();
        continue;
      }
      writer ??= client.writer({ timeoutMs });
      receipts.add(await writer.write(entry), entry.length);
      if (receipts.pending >= entriesPendingMax) await receipts.settled();
    }
  } finally {
    // Malformed input and a signal end the loop too, while the entries before are in flight. The receipts report a
    // failure of the writer, which closing the client would otherwise throw in their place.
    await receipts.settled().catch(() => undefined);
    await writer?.close().catch(() => undefined);
    await receipts.settled();
  }
}

/** One batch: all entries are appended, or none. */
async function appendTogether(
  client: Client,
  entries: AsyncIterable<Buffer>,
  { timeoutMs, expect, print }: { timeoutMs: number; expect: number; print: Print },
): Promise<void> {
  const batch: Buffer[] = [];
  let bytes = 0;
  for await (const entry of entries) {
    bytes += entryLengthBytes + entry.length;
    if (bytes > bodyBytesMax) {
      const message = `--expect appends one batch, which is limited to ${bodyBytesMax} bytes`;
      throw new LogLogError('BATCH_TOO_LARGE', message, { limit: bodyBytesMax });
    }
    batch.push(entry);
  }
  if (batch.length === 0) throw nothingToAppend();
  const { offsets, end } = await client.append(batch, { expect, timeoutMs, key: randomUUID() });
  for (const offset of offsets) await print({ offset, end });
}

function nothingToAppend(): LogLogError {
  return new LogLogError('EMPTY_APPEND', 'nothing to append: the input has no entries');
}

async function* entriesOfTexts(texts: readonly string[]): AsyncGenerator<Buffer, void> {
  for (const text of texts) yield Buffer.from(text);
}

/** No entry spans two files. */
async function* entriesIn(
  files: readonly string[],
  framing: Framing,
  stop: AbortSignal,
): AsyncGenerator<Buffer, void> {
  for (const file of files.length === 0 ? [undefined] : files) {
    let warning: string | undefined;
    for await (const entry of entriesOf(chunksOf(file, stop), framing)) {
      if (framing.type === 'line' && warning === undefined) {
        warning = lineWarning(entry);
        if (warning !== undefined) warn(file === undefined ? warning : `${file}: ${warning}`);
      }
      yield entry;
    }
  }
}

/** Undefined for standard input, pipes and devices. */
async function lengthOf(files: readonly string[]): Promise<number | undefined> {
  if (files.length === 0) return undefined;
  const stats = await Promise.all(files.map((file) => stat(file)));
  const directory = files.find((_, index) => stats[index]?.isDirectory());
  if (directory !== undefined) {
    throw new LogLogError(
      'CONFIG_INVALID',
      `${directory} is a directory; pass individual files to --file`,
    );
  }
  return stats.every((one) => one.isFile())
    ? stats.reduce((sum, one) => sum + one.size, 0)
    : undefined;
}

/** Reports acknowledgements in the order of the entries, up to the first failure. */
export class Receipts {
  readonly #onAcknowledged: (position: Position, bytes: number) => Promise<void>;
  #settled: Promise<void> = Promise.resolve();
  #failure: LogLogError | undefined;
  readonly #failing = new AbortController();
  #count = 0;
  #pending = 0;

  /** Calls back for one entry at a time. */
  constructor(onAcknowledged: (position: Position, bytes: number) => Promise<void>) {
    this.#onAcknowledged = onAcknowledged;
  }

  /** Entries added. */
  get count(): number {
    return this.#count;
  }

  /** Entries without a result yet. */
  get pending(): number {
    return this.#pending;
  }

  get failed(): boolean {
    return this.#failure !== undefined;
  }

  /** Aborted at the first failure. */
  get signal(): AbortSignal {
    return this.#failing.signal;
  }

  add({ durable }: Ticket, bytes: number): void {
    this.#count++;
    this.#pending++;
    this.#settled = this.#settled.then(async () => {
      const result = await durable.then(
        (position) => ({ position }),
        (error: unknown) => ({ error }),
      );
      this.#pending--;
      if ('error' in result) this.#fail(result.error);
      else if (this.#failure === undefined) await this.#onAcknowledged(result.position, bytes);
      // An entry after the failed one is in the log, though its offset was not printed. A script
      // that appends the rest again would duplicate it.
      else this.#failure = withOutcome(this.#failure, 'unknown');
    });
    // settled() reports a rejection.
    this.#settled.catch(() => {});
  }

  /**
   * Resolves when every entry so far is acknowledged. Otherwise throws the first failure, with an
   * unknown outcome if the failed entry or a later one may be in the log.
   */
  async settled(): Promise<void> {
    await this.#settled;
    if (this.#failure !== undefined) throw this.#failure;
  }

  #fail(error: unknown): void {
    if (!(error instanceof LogLogError)) throw error;
    this.#failure ??= error;
    this.#failing.abort(error);
    if (error.outcome !== 'none') this.#failure = withOutcome(this.#failure, 'unknown');
  }
}
