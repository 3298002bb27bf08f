/** Why a consumer does not advance, which decides the remedy. The page of the console uses this file too. */
import { crashReason } from '../../proto/cursor-lease.js';
import { isAboutGap } from '../consume/cursor-commands.js';
import type { ConsumerRow } from './consumer-rows.js';

/**
 * - `gap`: entries were removed before it read them.
 * - `general`: no entry is at fault, as when its database is down.
 * - `crash`: its holders end at an entry.
 * - `hang`: its handler has not returned.
 * - `error`: its handler throws, or an entry of a log cannot be read.
 */
export type Trouble = 'gap' | 'general' | 'crash' | 'hang' | 'error';

export function troubleOf(row: ConsumerRow): Trouble | undefined {
  const { firstOffset, afterGap, holder, failure } = row;
  // Continuing after a gap would overwrite a checkpoint of another history.
  if (failure?.isGeneral === true && !isAboutGap(failure.error)) return 'general';
  if (firstOffset !== undefined) return 'gap';
  // A holder that reports nothing may have read the appends, and not saved its cursor yet.
  if (afterGap !== undefined && (holder === undefined || failure !== undefined)) return 'gap';
  if (failure === undefined) return undefined;
  if (failure.isGeneral === true) return 'general';
  if (failure.error === crashReason(failure.attempts)) return 'crash';
  return failure.error.startsWith('the handler has been running') ? 'hang' : 'error';
}

/** A handler that hangs may share its transaction with earlier entries, which a skip would roll back and pass too. */
export function isSkipAdvised(row: ConsumerRow): boolean {
  const trouble = troubleOf(row);
  return trouble === 'error' || trouble === 'crash' || (trouble === 'hang' && !row.hasCheckpoint);
}

/** The remedy for a failure for which no skip is advised. */
export function remedyWithoutSkip(row: ConsumerRow): string {
  return troubleOf(row) === 'hang'
    ? 'set attemptMs, which aborts such an attempt and isolates its entry'
    : 'fix the cause; no entry is at fault, so skipping one would not help';
}
