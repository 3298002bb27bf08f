/** `loglog cursors show`, `skip`, `set` and `remove`: inspects and repairs one consumer, also while it runs. */
import type { Command } from 'commander';
import { Option } from 'commander';
import { shownOffset } from '../../../client/checks/consumer-rows.js';
import { checkConsumerName } from '../../../client/consume/consume-options.js';
import type { NamedCursor } from '../../../client/consume/cursor-commands.js';
import {
  cursorCommand,
  missedEntries,
  skipCommand,
} from '../../../client/consume/cursor-commands.js';
import type { ConsumerDetails, Destination } from '../../../client/consume/cursor-repair.js';
import type { Placement } from '../../../client/consume/new-cursor.js';
import { internal } from '../../../client/internal.js';
import { shown } from '../../../common/option-types.js';
import { formatElapsed, formatSize } from '../../../common/wording.js';
import type { Client, Entry } from '../../../index.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { isPosition } from '../../../proto/position.js';
import type { ClusterOptions, JsonOption } from '../../shared/command-options.js';
import {
  callTimeoutMs,
  commandOnCluster,
  examples,
  invalid,
  logOption,
  parseOffset,
  parseTime,
  timeoutOption,
  withClient,
  withinDeadline,
} from '../../shared/command-options.js';
import { formatTable, printResult } from '../../shared/output.js';
import { withNamedTarget } from '../../shared/suggested-command.js';

type Options = ClusterOptions & JsonOption;

type SetOptions = Options & { readonly since?: Date; readonly forward?: true };

/** A running consumer saves about once per second, so a conditional move rarely loses twice. */
const advanceAttemptsMax = 10;

/** How much of the next entry `show` prints as text. `--json` has all of it. */
const previewBytesMax = 200;

interface Move {
  /** Undefined for a new cursor. */
  readonly previous: number | undefined;
  readonly offset: number;
}

/** The cursor that a command names. */
class Target {
  readonly client: Client;
  readonly cursor: NamedCursor;
  readonly limits: { readonly timeoutMs: number };

  constructor(client: Client, name: string, { log, timeout = callTimeoutMs }: Options) {
    this.client = client;
    this.cursor = { name, log };
    this.limits = { timeoutMs: timeout };
  }

  get title(): string {
    return `cursor ${shown(this.cursor.name)}`;
  }

  async find(): Promise<ConsumerDetails | undefined> {
    const all = await this.client[internal].consumers(this.limits);
    return all.find(({ name }) => name === this.cursor.name);
  }

  async get(): Promise<ConsumerDetails> {
    const found = await this.find();
    if (found !== undefined) return found;
    const log = this.cursor.log === undefined ? 'the default log' : `log ${this.cursor.log}`;
    const message = `${log} has no ${this.title}; see 'loglog cursors', and add --log for a named log`;
    throw new LogLogError('INVALID_ARGUMENT', message);
  }

  /** The entry that the consumer fails at, or else the first that it has not processed. */
  nextEntry({ offset, failure }: ConsumerDetails): Promise<Entry | undefined> {
    return withinDeadline(this.limits.timeoutMs, async (signal) => {
      const { lineage } = await this.client.end({ signal });
      const entryAt = async (from: number): Promise<Entry | undefined> => {
        for await (const entry of this.client.read({ from, lineage, limit: 1, signal }))
          return entry;
        return undefined;
      };
      // A program can have saved an offset inside an entry. The error names the next one.
      return entryAt(failure?.offset ?? offset).catch((error: unknown) => {
        const { code, end } = asLogLogError(error);
        if (code !== 'OFFSET_INVALID' || end === undefined) throw error;
        return entryAt(end);
      });
    });
  }

  set(placement: Destination, expect?: number): Promise<number> {
    return this.client[internal].setCursor(this.cursor.name, placement, expect, this.limits);
  }

  undo(offset: number): string {
    return withNamedTarget(`to undo that, run ${cursorCommand('set', this.cursor, [`${offset}`])}`);
  }
}

function subcommand(name: string, summary: string, ...commands: string[]): Command {
  return commandOnCluster(name, summary)
    .argument('<name>', 'the cursor')
    .addOption(logOption())
    .addOption(timeoutOption('each request', '10s'))
    .addHelpText('after', examples(...commands));
}

function withTarget(
  name: string,
  options: Options,
  work: (target: Target) => Promise<void>,
): Promise<void> {
  checkConsumerName(name);
  return withClient(options, (client) => work(new Target(client, name, options)));
}

export function showSubcommand(): Command {
  return subcommand(
    'show',
    'show the holder, next entry and last error of a consumer',
    'loglog cursors show mailer',
  )
    .description(
      'Print the position, holder, next entry and last error of a consumer. It changes nothing.',
    )
    .action((name: string, options: Options) =>
      withTarget(name, options, async (target) => {
        const found = await target.get();
        // The rest matters most when the entry cannot be read, as during an outage of the archive.
        const read = async () =>
          found.firstOffset === undefined ? target.nextEntry(found) : undefined;
        let unreadable: LogLogError | undefined;
        const next = await read().catch((error: unknown) => {
          unreadable = asLogLogError(error);
          return undefined;
        });
        const { holder = null, failure = null, firstOffset = null, ...position } = found;
        const entry = next === undefined ? null : { ...next, data: next.data.toString('base64') };
        const result = { ...position, holder, failure, firstOffset, next: entry };
        await printResult(options, result, ...detailLines(target, found, next, unreadable));
        if (unreadable === undefined) return;
        const message = `the next entry of ${target.title} cannot be read: ${unreadable.message}`;
        throw new LogLogError(unreadable.code, message, { cause: unreadable });
      }),
    );
}

function detailLines(
  target: Target,
  found: ConsumerDetails,
  next: Entry | undefined,
  unreadable: LogLogError | undefined,
): string[] {
  const { name, lagBytes, oldestWaitMs, holder, failure, firstOffset } = found;
  const lag = `${formatSize(lagBytes)}, waiting for ${formatElapsed(oldestWaitMs)}`;
  const rows = [
    ['cursor', name],
    ['offset', `${shownOffset(found)}`],
    ['lag', lagBytes === 0 ? 'none' : lag],
    [
      'holder',
      holder === undefined ? 'none' : (holder.process ?? 'not heard from since the last election'),
    ],
    ['next entry', next === undefined ? (unreadable ? 'unknown' : 'none') : entryText(next)],
    [
      'last error',
      failure === undefined ? 'none' : `attempt ${failure.attempts}: ${failure.error}`,
    ],
  ];
  const lines = formatTable(rows, 2);
  if (firstOffset !== undefined)
    lines.push('', withNamedTarget(`${target.title} ${missedEntries(target.cursor, firstOffset)}`));
  else if (failure !== undefined && next !== undefined)
    lines.push(
      '',
      withNamedTarget(
        `fix the cause, or skip the entry with ${skipCommand(target.cursor, next.offset)}`,
      ),
    );
  return lines;
}

function entryText({ offset, time, data }: Entry): string {
  const rest = data.length > previewBytesMax ? `… (${formatSize(data.length)})` : '';
  return `offset ${offset}, ${time.toISOString()}: ${data.toString('utf8', 0, previewBytesMax)}${rest}`;
}

export function skipSubcommand(): Command {
  return subcommand(
    'skip',
    'move a consumer past its next entry',
    'loglog cursors skip mailer --offset 4096',
  )
    .description(
      'Move a cursor past its next entry, which stays in the log. Unless the consumer has failed at that ' +
        'entry, the command needs --offset, so that repeating it cannot skip a good entry.',
    )
    .addOption(
      new Option('--offset <offset>', 'fail unless the next entry is at this offset').argParser(
        parseOffset,
      ),
    )
    .action((name: string, options: Options & { offset?: number }) =>
      withTarget(name, options, async (target) => {
        const found = await target.get();
        const next = await entryToSkip(target, found, options.offset);
        await target.set({ from: next.end }, found.offset).catch(async (error: unknown) => {
          if (asLogLogError(error).code !== 'CONDITION_FAILED') throw error;
          // The consumer has passed the entry, or the first attempt of this save has succeeded.
          if ((await target.get()).offset < next.end) throw error;
        });
        const result = { name, skipped: next.offset, offset: next.end };
        const line = `skipped the entry at ${next.offset}; ${target.undo(next.offset)}`;
        await printResult(options, result, line);
      }),
    );
}

async function entryToSkip(
  target: Target,
  found: ConsumerDetails,
  expected: number | undefined,
): Promise<Entry> {
  const { title, cursor } = target;
  const { firstOffset, failure } = found;
  if (firstOffset !== undefined) {
    const message = `${title} ${missedEntries(cursor, firstOffset)}`;
    throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset });
  }
  const next = await target.nextEntry(found);
  const refusal = (reason: string) =>
    new LogLogError('CONDITION_FAILED', `nothing was skipped: ${reason}`);
  if (next === undefined) throw refusal(`${title} has no unread entry`);
  // A failed read is reported at the consumer's position, which may precede the header of the entry's batch.
  if (expected !== undefined && expected !== next.offset && expected !== failure?.offset)
    throw refusal(
      `the next entry of ${title} is at ${next.offset}; see ${cursorCommand('show', cursor)}`,
    );
  if (expected === undefined && failure === undefined)
    throw refusal(
      `the consumer of ${title} reports no error; to skip its next entry anyway, as when its handler hangs, run ${skipCommand(cursor, next.offset)}`,
    );
  return next;
}

export function setSubcommand(): Command {
  return subcommand(
    'set',
    'move a consumer to an offset or a time',
    'loglog cursors set mailer 4096',
    'loglog cursors set mailer 2h',
    'loglog cursors set mailer end --log orders',
  )
    .description('Move or create a cursor. A running consumer continues at the new position.')
    .argument(
      '[position]',
      "a position, an offset, 'start', 'end', an age (10m) or an ISO 8601 date with dashes",
    )
    .addOption(
      new Option(
        '--since <time>',
        "a time in any form of 'tail --since', in place of the position",
      ).argParser(parseTime),
    )
    .option('--forward', 'never move back: leave a cursor that is already further, and create none')
    .action((name: string, position: string | undefined, options: SetOptions) => {
      const placement = placementOf(position, options.since);
      return withTarget(name, options, async (target) => {
        const { previous, offset } = await (options.forward ? advance : move)(target, placement);
        const line =
          previous === undefined
            ? `created ${target.title} at ${offset}`
            : previous === offset
              ? `${target.title} stays at ${offset}`
              : `moved ${target.title} from ${previous} to ${offset}; ${target.undo(previous)}`;
        await printResult(options, { name, offset, previous: previous ?? null }, line);
      });
    });
}

async function move(target: Target, placement: Placement): Promise<Move> {
  const previous = (await target.find())?.offset;
  return { previous, offset: await target.set(placement) };
}

/** Conditional, because the consumer can pass the position between the read and the write. */
async function advance(target: Target, placement: Placement): Promise<Move> {
  for (let attempt = 1; ; attempt += 1) {
    const { offset: previous } = await target.get();
    try {
      return { previous, offset: await target.set({ ...placement, isForward: true }, previous) };
    } catch (error) {
      if (asLogLogError(error).code !== 'CONDITION_FAILED' || attempt === advanceAttemptsMax)
        throw error;
    }
  }
}

/** Digits alone are an offset, so a Unix time needs `--since`. */
function placementOf(position: string | undefined, since: Date | undefined): Placement {
  if ((position === undefined) === (since === undefined))
    throw invalid("pass either a position or --since, as in 'loglog cursors set NAME start'");
  if (position === undefined) return { since };
  if (position === 'start' || position === 'end' || isPosition(position)) return { from: position };
  return /^[\d.]+$/.test(position)
    ? { from: parseOffset(position) }
    : { since: parseTime(position) };
}

export function removeSubcommand(): Command {
  return subcommand(
    'remove',
    'remove a cursor, and stop its consumer',
    'loglog cursors remove mailer',
  )
    .description(
      'Remove a cursor, and stop its running consumers. An application that still has the consumer creates ' +
        'the cursor again when it starts, and by default processes the whole log again.',
    )
    .action((name: string, options: Options) =>
      withTarget(name, options, async (target) => {
        const { offset } = await target.get();
        await target.client.cursor(name).remove(target.limits);
        const restore = `to create it again, run ${cursorCommand('set', target.cursor, [`${offset}`])} before its consumers restart`;
        const line = withNamedTarget(`removed ${target.title} at ${offset}; ${restore}`);
        await printResult(options, { removed: name, offset }, line);
      }),
    );
}
