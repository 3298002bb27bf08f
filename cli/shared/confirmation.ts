/** Asks before something is deleted permanently. */
import { Option } from 'commander';
import { createInterface } from 'node:readline';
import { printable } from '../../common/printable.js';
import { LogLogError } from '../../proto/errors.js';

export interface YesOption {
  readonly yes?: true;
}

export const yesOption = (): Option => new Option('--yes', 'do not ask for confirmation');

/** Throws unless the user has passed `--yes`, or types the name. */
export async function confirmDeletion(
  kind: 'log' | 'stream' | 'group',
  name: string,
  { yes }: YesOption,
): Promise<void> {
  if (yes) return;
  const prompt = `This deletes ${kind} ${name} permanently.`;
  if (await isConfirmed(`deleting ${kind} ${name}`, prompt, name)) return;
  throw new LogLogError('CANCELLED', `the name did not match; ${kind} ${name} was not deleted`);
}

/**
 * Like `confirmDeletion`, for another permanent change. `action` is followed by the name, as in `discarding 2
 * appends of stream`.
 */
export async function confirmLoss(action: string, name: string, { yes }: YesOption): Promise<void> {
  if (yes) return;
  const subject = `${action} ${name}`;
  const prompt = `${subject.charAt(0).toUpperCase()}${subject.slice(1)} cannot be undone.`;
  if (await isConfirmed(subject, prompt, name)) return;
  throw new LogLogError('CANCELLED', 'the name did not match; nothing was changed');
}

async function isConfirmed(action: string, prompt: string, name: string): Promise<boolean> {
  if (!process.stdin.isTTY)
    throw new LogLogError('CONFIG_INVALID', `${action} cannot be undone; add --yes to confirm`);
  process.stderr.write(printable(`${prompt} Type '${name}' to confirm: `));
  for await (const line of createInterface({ input: process.stdin })) return line.trim() === name;
  return false;
}
