/** The machine under test: registers that hold numbers, and begin with 0. */
import type { Command } from '../../../index.js';

export interface RegisterCommand {
  readonly register: string;
  readonly value: number;
  /** Sets the value only if the register has this one. */
  readonly expected?: number | undefined;
}

/** `apply` of the machine. Returns what the register had before. */
export type ApplyCommand = (command: Command) => number;

/**
 * Each command fills one of `ballastKeys` keys with its padding. So the state can have several pieces, and changes while
 * it is copied into the log.
 */
export function registers(ballastKeys: number): ApplyCommand {
  return ({ command, offset, store }) => {
    const text = command.toString();
    const { register, value, expected } = JSON.parse(text) as RegisterCommand;
    const found = store.get<number>(register) ?? 0;
    if (expected === undefined || expected === found) store.set(register, value);
    if (ballastKeys > 0) store.set(`ballast/${offset % ballastKeys}`, text);
    return found;
  };
}

export function encodeCommand(command: RegisterCommand, paddingBytes: number): string {
  return JSON.stringify(command).padEnd(paddingBytes);
}
