/** The commands that repair a consumer, as errors and findings suggest them. The console's page uses this file too. */
import { printable } from '../../common/printable.js';
import { quotedCommand, shellWord } from '../../common/shell-commands.js';

export interface NamedCursor {
  readonly name: string;
  /** Null or undefined for the default log. */
  readonly log?: string | null | undefined;
  /** The prefix, for the consumer of a feed. */
  readonly feed?: string | undefined;
}

export function cursorTitle({ name, feed }: NamedCursor): string {
  return `cursor '${printable(name)}'${feed === undefined ? '' : ` of feed '${printable(feed)}'`}`;
}

export function logFlags({ log, feed }: NamedCursor): string[] {
  if (feed !== undefined) return ['--feed', shellWord(feed)];
  return log === null || log === undefined ? [] : ['--log', log];
}

export function cursorCommand(
  verb: 'show' | 'skip' | 'set' | 'remove',
  cursor: NamedCursor,
  operands: readonly string[] = [],
  flags: readonly string[] = [],
): string {
  const allFlags = [...flags, ...logFlags(cursor)];
  return quotedCommand(`cursors ${verb}`, [cursor.name, ...operands], allFlags);
}

/** With `--offset`, repeating the command cannot skip a second entry. */
export function skipCommand(cursor: NamedCursor, offset: number | string): string {
  return cursorCommand('skip', cursor, [], ['--offset', `${offset}`]);
}

/** Completes a sentence about a cursor that retention has passed. With `--forward`, a late run repeats no entry. */
export function missedEntries(cursor: NamedCursor, firstOffset: number): string {
  return (
    `has missed entries that were removed, and the log now begins at ${firstOffset}; ` +
    `to continue without them, run ${cursorCommand('set', cursor, ['start'], ['--forward'])}`
  );
}

/** Completes a sentence about the cursor of a feed that a size or age limit has passed. */
export function missedAppends(cursor: NamedCursor): string {
  return `has missed appends that were dropped before it read them; to continue without them, run ${cursorCommand('skip', cursor)}`;
}

/** Whether a consumer's error is that of `missedEntries` or `missedAppends`. */
export function isAboutGap(error: string): boolean {
  return /has missed (entries|appends) that were /.test(error);
}
