/**
 * What an operator can do about a cursor that holds the log. Removing a cursor that is still in use is no remedy: its
 * consumer would begin again at the start of the log, and its machine would lose its state.
 */
import { quotedCommand } from '../../../common/shell-commands.js';
import { storeCursors, streamsCursor } from '../../../proto/protective-cursors.js';

/** `log` is undefined for the default log. */
export function logFlags(log: string | undefined): string[] {
  return log === undefined ? [] : ['--log', log];
}

export function consumerAdvice(name: string, to: number | 'end', log: string | undefined): string {
  // The consumer may have passed the offset by the time that the command is run.
  const move = quotedCommand('cursors set', [name, String(to)], ['--forward', ...logFlags(log)]);
  return `let its consumer catch up, or make it skip the unread entries with ${move}`;
}

/** A retired machine never writes another snapshot, so only the removal of its cursor releases the log. */
export function retirementAdvice(name: string): string {
  const builtIn = name === streamsCursor ? 'all streams' : 'all keys, locks and jobs';
  const state = storeCursors.includes(name) ? builtIn : 'its state';
  return `only if no application will use that machine again, give up ${state} with client.cursor(${JSON.stringify(name)}).remove()`;
}
