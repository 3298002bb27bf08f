/** Asks before something is deleted permanently. */
import { Option } from 'commander';
import { createInterface } from 'node:readline';
import { printable } from '../common/printable.js';
import { LogLogError } from '../proto/errors.js';

export interface YesOption {
  readonly yes?: true;
}

export const yesOption = (): Option => new Option('--yes', 'do not ask for confirmation');

/** Throws unless the user has passed `--yes`, or types the name. */
export async function confirmDeletion(
  kind: 'log' | 'stream',
  name: string,
  { yes }: YesOption,
): Promise<void> {
  if (yes) return;
  if (!process.stdin.isTTY) {
    throw new LogLogError(
      'CONFIG_INVALID',
      `deleting ${kind} ${name} cannot be undone; add --yes to confirm`,
    );
  }
  process.stderr.write(
    `This deletes ${kind} ${printable(name)} permanently. Type its name to confirm: `,
  );
  for await (const line of createInterface({ input: process.stdin })) {
    if (line.trim() === name) return;
    break;
  }
  throw new LogLogError('CANCELLED', `the name did not match; ${kind} ${name} was not deleted`);
}
