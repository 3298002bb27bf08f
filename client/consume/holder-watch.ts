/** Tells a script that waits for another holder of its cursor when that one makes no progress. */
import { printable } from '../../common/printable.js';
import type { ConsumerFailure, CursorHolder } from '../../proto/cursor-lease.js';
import { LogLogError } from '../../proto/errors.js';
import { cursorCommand, cursorTitle } from './cursor-commands.js';
import type { Attempt, Place, Source } from './source.js';

/**
 * Returns a function to call while waiting. It reports the holder's failure once for each entry, and throws when that entry has
 * failed `failuresMax` times, at least once during the wait. An older failure may be that of a dead holder, whose lease will expire.
 */
export function holderWatch<At extends Place>(
  source: Source<At, Attempt>,
  failuresMax: number,
  report: (error: unknown) => void,
): (holder: CursorHolder, signal: AbortSignal) => Promise<void> {
  let first: ConsumerFailure<At> | undefined;
  return async ({ process = 'another process' }, signal) => {
    const { failure } = (await source.readReport(signal)) ?? {};
    if (failure === undefined) return;
    const { offset, attempts, error } = failure;
    const message =
      `${cursorTitle(source.cursor)} is held by ${printable(process)}, which is stuck at ${offset} in attempt ${attempts}: ${printable(error)}; ` +
      `repair or stop that consumer, and see ${cursorCommand('show', source.cursor)}`;
    const stuck = new LogLogError('CONDITION_FAILED', message);
    if (first?.offset !== offset) {
      first = failure;
      report(stuck);
    } else if (attempts > first.attempts && attempts >= failuresMax) throw stuck;
  };
}
