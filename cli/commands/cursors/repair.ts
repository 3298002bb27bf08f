/** `loglog cursors show`, `skip`, `set` and `remove`: inspects and repairs one consumer of a log or feed, also while it runs. */
import type { Command } from 'commander';
import { Option } from 'commander';
import { gapText } from '../../../client/checks/consumer-findings.js';
import type { ConsumerRow, CursorPlace } from '../../../client/checks/consumer-rows.js';
import { shownOffset } from '../../../client/checks/consumer-rows.js';
import {
  isSkipAdvised,
  remedyWithoutSkip,
  troubleOf,
} from '../../../client/checks/consumer-troubles.js';
import type { NamedCursor } from '../../../client/consume/cursor-commands.js';
import {
  cursorCommand,
  cursorTitle,
  isAboutGap,
  skipCommand,
} from '../../../client/consume/cursor-commands.js';
import { formatElapsed, formatSize } from '../../../common/wording.js';
import { withoutHolder } from '../../../proto/cursor-lease.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import type { JsonOption } from '../../shared/command-options.js';
import {
  callTimeoutMs,
  commandOnCluster,
  examples,
  invalid,
  logOption,
  parseOffset,
  parseTime,
  timeoutOption,
} from '../../shared/command-options.js';
import { prefixCell } from '../../shared/consumer-table.js';
import { formatTable, printResult } from '../../shared/output.js';
import { withNamedTarget } from '../../shared/suggested-command.js';
import type { Destination, NextEntry, Target, TargetOptions } from './cursor-targets.js';
import { placeIn, withTarget } from './cursor-targets.js';

type Options = TargetOptions & JsonOption;

type SetOptions = Options & { readonly since?: Date; readonly forward?: true };

/** A running consumer saves about once per second, so a conditional move rarely loses twice. */
const advanceAttemptsMax = 10;

/** How much of the next entry `show` prints as text. `--json` has all of it. */
const previewBytesMax = 200;

interface Move {
  /** Undefined for a new cursor. */
  readonly previous: ConsumerRow | undefined;
  readonly offset: CursorPlace;
}

function subcommand(name: string, summary: string, ...commands: string[]): Command {
  const waits = name === 'skip' || name === 'set';
  return commandOnCluster(name, summary)
    .argument('<name>', 'the cursor')
    .addOption(logOption())
    .addOption(new Option('--feed <prefix>', 'use this feed instead of a log').conflicts('log'))
    .addOption(
      timeoutOption(
        'each request',
        waits ? '10s, or longer than the lease with a checkpoint' : '10s',
      ),
    )
    .addHelpText('after', examples(...commands));
}

async function existing(target: Target): Promise<ConsumerRow> {
  const found = await target.find();
  if (found === undefined) throw await target.missing();
  return found;
}

/** The holder of a checkpoint has its lease to carry out the move. A feed renews that lease first, hence the margin. */
function moveTimeoutMs(
  target: Target,
  found: ConsumerRow | undefined,
  { timeout }: Options,
): number {
  if (!found?.hasCheckpoint) return timeout ?? callTimeoutMs;
  if (found.holder === undefined) throw withoutHolder(cursorTitle(target.cursor));
  return timeout ?? 2 * callTimeoutMs + found.holder.leaseLeftMs;
}

function undo(cursor: NamedCursor, offset: CursorPlace): string {
  return withNamedTarget(`to undo that, run ${cursorCommand('set', cursor, [`${offset}`])}`);
}

export function showSubcommand(): Command {
  return subcommand(
    'show',
    'show the holder, next entry and last error of a consumer',
    'loglog cursors show mailer',
    'loglog cursors show table --feed orders/',
  )
    .description(
      'Print the position, holder, next entry and last error of a consumer. It changes nothing.',
    )
    .action((name: string, options: Options) =>
      withTarget(name, options, async (target) => {
        const found = await existing(target);
        // The rest matters most when the entry cannot be read, as during an outage of the archive.
        const read = async () => (isBeforeGap(found) ? undefined : target.nextEntry(found));
        let unreadable: LogLogError | undefined;
        const next = await read().catch((error: unknown) => {
          unreadable = asLogLogError(error);
          return undefined;
        });
        const {
          holder = null,
          failure = null,
          hasCheckpoint = false,
          firstOffset = null,
          afterGap = null,
        } = found;
        const gap = options.feed === undefined ? { firstOffset } : { afterGap };
        const entry =
          next === undefined ? null : { ...next.fields, data: next.data.toString('base64') };
        const result = { ...found, hasCheckpoint, holder, failure, ...gap, next: entry };
        const row = { ...found, ...target.cursor };
        await printResult(
          options,
          result,
          ...detailLines(row, next, unreadable),
          ...adviceLines(row, next),
        );
        if (unreadable === undefined) return;
        const message = `the next entry of ${cursorTitle(row)} cannot be read: ${unreadable.message}`;
        throw new LogLogError(unreadable.code, message, { cause: unreadable });
      }),
    );
}

function isBeforeGap({ firstOffset, afterGap }: ConsumerRow): boolean {
  return (firstOffset ?? afterGap) !== undefined;
}

function detailLines(
  found: ConsumerRow,
  next: NextEntry | undefined,
  unreadable: LogLogError | undefined,
): string[] {
  const { name, feed, offset, lagBytes, oldestWaitMs, holder, failure, hasCheckpoint } = found;
  const lag = `${formatSize(lagBytes)}, waiting for ${formatElapsed(oldestWaitMs)}`;
  const withoutEntry = isBeforeGap(found) ? 'no longer retained' : unreadable ? 'unknown' : 'none';
  const rows = [
    ['cursor', name],
    ...(feed === undefined
      ? [['offset', `${shownOffset(found)}`]]
      : [
          ['feed', prefixCell(feed)],
          ['position', `${offset}`],
        ]),
    ...(hasCheckpoint
      ? [['checkpoint', "in the application's database; the cursor follows it"]]
      : []),
    ['lag', lagBytes === 0 ? 'none' : lag],
    [
      'holder',
      holder === undefined ? 'none' : (holder.process ?? 'not heard from since the last election'),
    ],
    ['next entry', next === undefined ? withoutEntry : entryText(next)],
    [
      'last error',
      failure === undefined ? 'none' : `attempt ${failure.attempts}: ${failure.error}`,
    ],
  ];
  return formatTable(rows, 2);
}

function adviceLines(found: ConsumerRow, next: NextEntry | undefined): string[] {
  const lines = (advice: string): string[] => ['', withNamedTarget(advice)];
  const trouble = troubleOf(found);
  if (trouble === 'gap') return lines(`${cursorTitle(found)} ${gapText(found)}`);
  // The error has its own remedy.
  if (trouble === undefined || isAboutGap(found.failure?.error ?? '')) return [];
  if (!isSkipAdvised(found)) return lines(remedyWithoutSkip(found));
  return next
    ? lines(`fix the cause, or skip the entry with ${skipCommand(found, next.offset)}`)
    : [];
}

function entryText({ label, time, data }: NextEntry): string {
  const rest = data.length > previewBytesMax ? `… (${formatSize(data.length)})` : '';
  return `${label}, ${time.toISOString()}: ${data.toString('utf8', 0, previewBytesMax)}${rest}`;
}

export function skipSubcommand(): Command {
  return subcommand(
    'skip',
    'move a consumer past its next entry',
    'loglog cursors skip mailer --offset 4096',
    'loglog cursors skip table --feed orders/',
  )
    .description(
      'Move a cursor past its next entry, which stays in the log, or past the appends that a feed has dropped. Unless the ' +
        'consumer has failed there, the command needs --offset, so that repeating it cannot skip a good entry.',
    )
    .option(
      '--offset <offset>',
      'fail unless the next entry is at this offset, or at this position of a feed',
    )
    .action((name: string, options: Options & { offset?: string }) => {
      const expected =
        options.offset === undefined ? undefined : expectedPlace(options.offset, options);
      return withTarget(name, options, async (target) => {
        const found = { ...(await existing(target)), ...target.cursor };
        if (troubleOf(found) === 'gap' && found.afterGap !== undefined && expected === undefined) {
          const offset = await skipTo(target, found, found.afterGap, options);
          const line = `${cursorTitle(found)} continues after the appends that were dropped`;
          return printResult(options, { name, skipped: null, offset }, line);
        }
        const next = await entryToSkip(target, found, expected);
        const offset = await skipTo(target, found, next.end, options);
        const [what, before] =
          found.feed === undefined
            ? [`the entry at ${next.offset}`, next.offset]
            : [`the append to ${next.label} at ${next.offset}`, found.offset];
        // Moving a checkpoint back would also apply the later entries a second time.
        const outcome = found.hasCheckpoint
          ? 'the checkpoint has passed it, so the database lacks its changes until a rebuild'
          : undo(found, before);
        await printResult(
          options,
          { name, skipped: next.offset, offset },
          `skipped ${what}; ${outcome}`,
        );
      });
    });
}

function expectedPlace(text: string, options: Options): CursorPlace {
  if (options.feed === undefined) return parseOffset(text);
  const place = placeIn(text, options);
  if (place !== undefined) return place;
  throw new LogLogError(
    'OFFSET_INVALID',
    `with --feed, --offset takes the position of an append, got '${text}'`,
  );
}

async function skipTo(
  target: Target,
  found: ConsumerRow,
  end: CursorPlace,
  options: Options,
): Promise<CursorPlace> {
  const timeoutMs = moveTimeoutMs(target, found, options);
  await target.set({ from: end }, found.offset, timeoutMs).catch(async (error: unknown) => {
    if (asLogLogError(error).code !== 'CONDITION_FAILED') throw error;
    // The consumer has passed the entry, or the first attempt of this save has succeeded.
    if ((await existing(target)).offset < end) throw error;
  });
  return end;
}

/** Throws if skipping the next entry would not help, or would pass more than that entry. */
export async function entryToSkip(
  target: Pick<Target, 'nextEntry'>,
  found: ConsumerRow,
  expected: CursorPlace | undefined,
): Promise<NextEntry> {
  const [title, trouble, { firstOffset, failure }] = [cursorTitle(found), troubleOf(found), found];
  const refusal = (reason: string) =>
    new LogLogError('CONDITION_FAILED', `nothing was skipped: ${reason}`);
  if (trouble === 'gap')
    throw new LogLogError(
      'OFFSET_TRIMMED',
      `${title} ${gapText(found)}`,
      firstOffset === undefined ? {} : { firstOffset },
    );
  if (trouble === 'general')
    throw refusal(`no entry is at fault for the error of ${title}: ${failure?.error}`);
  if (found.afterGap !== undefined)
    throw refusal(
      `appends after ${title} were dropped, but its consumer reports no error and may have read them; repeat this command if the consumer reports the gap`,
    );
  const next = await target.nextEntry(found);
  if (next === undefined) throw refusal(`${title} has no unread entry`);
  if (trouble === 'hang' && failure !== undefined && failure.offset > next.offset)
    throw refusal(
      `the handler of ${title} hangs in a transaction with earlier entries, which would be lost; ${remedyWithoutSkip(found)}`,
    );
  // A failed read is reported at the consumer's position, which may precede the header of the entry's batch.
  const isExpected =
    expected === undefined || expected === next.offset || expected === failure?.offset;
  if (!isExpected || (failure !== undefined && failure.offset > next.offset))
    throw refusal(
      `the next entry of ${title} is at ${next.offset}; see ${cursorCommand('show', found)}`,
    );
  if (expected === undefined && failure === undefined)
    throw refusal(
      `the consumer of ${title} reports no error; to skip its next entry anyway, as when its handler hangs, run ${skipCommand(found, next.offset)}`,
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
    'loglog cursors set mailer start --feed orders/',
  )
    .description(
      'Move or create a cursor. A running consumer continues at the new position. Only a running consumer can move a checkpoint.',
    )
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
      const destination = destinationOf(position, options);
      return withTarget(name, options, async (target) => {
        const done = await (options.forward ? advance : move)(target, destination, options);
        const result = { name, offset: done.offset, previous: done.previous?.offset ?? null };
        await printResult(options, result, moveText(target.cursor, done));
      });
    });
}

function moveText(cursor: NamedCursor, { previous, offset }: Move): string {
  const title = cursorTitle(cursor);
  if (previous === undefined) return `created ${title} at ${offset}`;
  if (previous.offset === offset) return `${title} stays at ${offset}`;
  const range = `from ${previous.offset} to ${offset}`;
  if (!previous.hasCheckpoint) return `moved ${title} ${range}; ${undo(cursor, previous.offset)}`;
  // The cursor lags behind its checkpoint, and the consumer has continued, so no move restores the database.
  const effect =
    offset < previous.offset
      ? 'the entries in between are applied to the database again'
      : 'the database lacks the changes of the skipped entries until a rebuild';
  return `moved ${title} and its checkpoint ${range}; ${effect}`;
}

async function move(target: Target, destination: Destination, options: Options): Promise<Move> {
  const previous = await target.find();
  if (previous === undefined) await target.checkNew(destination);
  const timeoutMs = moveTimeoutMs(target, previous, options);
  return { previous, offset: await target.set(destination, undefined, timeoutMs) };
}

/** Conditional, because the consumer can pass the position between the read and the write. */
async function advance(target: Target, destination: Destination, options: Options): Promise<Move> {
  for (let attempt = 1; ; attempt += 1) {
    const previous = await existing(target);
    const timeoutMs = moveTimeoutMs(target, previous, options);
    // A checkpoint before the start of the log leaves its cursor where it was, which may be further.
    const { isGeneral = false, error: reported = '' } = previous.failure ?? {};
    const isForward = !(isGeneral && isAboutGap(reported) && previous.feed === undefined);
    try {
      const offset = await target.set({ ...destination, isForward }, previous.offset, timeoutMs);
      return { previous, offset };
    } catch (error) {
      if (asLogLogError(error).code !== 'CONDITION_FAILED' || attempt === advanceAttemptsMax)
        throw error;
    }
  }
}

/** Digits alone are an offset, so a Unix time needs `--since`. */
function destinationOf(position: string | undefined, options: SetOptions): Destination {
  const { since } = options;
  if (position === undefined && since !== undefined) return { since };
  if (position === undefined || since !== undefined)
    throw invalid("pass either a position or --since, as in 'loglog cursors set NAME start'");
  const from = position === 'start' || position === 'end' ? position : placeIn(position, options);
  return from === undefined ? { since: parseTime(position) } : { from };
}

export function removeSubcommand(): Command {
  return subcommand(
    'remove',
    'remove a cursor, and stop its consumer',
    'loglog cursors remove mailer',
    'loglog cursors remove table --feed orders/',
  )
    .description(
      'Remove a cursor, and stop its running consumers. An application that still has the consumer creates ' +
        'the cursor again when it starts, and by default processes the whole log or feed again. A checkpoint ' +
        'stays in its database, and its consumer resumes there.',
    )
    .action((name: string, options: Options) =>
      withTarget(name, options, async (target) => {
        const { offset, hasCheckpoint } = await existing(target);
        await target.remove();
        const restore = hasCheckpoint
          ? 'its checkpoint stays in the database, and a consumer that starts again resumes there, unless the entries after it are trimmed meanwhile'
          : `to create it again, run ${cursorCommand('set', target.cursor, [`${offset}`])} before its consumers restart`;
        const line = withNamedTarget(
          `removed ${cursorTitle(target.cursor)} at ${offset}; ${restore}`,
        );
        await printResult(options, { removed: name, offset }, line);
      }),
    );
}
