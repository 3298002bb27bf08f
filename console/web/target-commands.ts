/** Commands for the user to copy. Each names the directory or cluster that this console shows. */
import * as shell from '../../common/shell-commands.js';
import { link } from './server-link.js';

/** Undefined if an operand cannot be an argument of a process. */
export function commandLine(
  words: string,
  operands: readonly string[] = [],
  flags: readonly string[] = [],
): string | undefined {
  const { welcome } = link.state;
  return welcome && shell.commandLine(words, operands, [...flags, welcome.target]);
}

/** Completes the commands that a message suggests. */
export function withTarget(message: string): string {
  const { welcome } = link.state;
  return welcome === undefined ? message : shell.withTarget(message, welcome.target);
}
