/**
 * Where `tail --cursor` and `streams tail --consumer` deliver a batch before they save their position: a file, a terminal,
 * or the command of `--exec`. A pipe cannot acknowledge, because a write to it does not show what its reader has processed.
 */
import { Option } from 'commander';
import { BatchRunner } from './batch-runner.js';
import { invalid } from './command-options.js';
import type { Interruption } from './interruption.js';
import { Output } from './output.js';

/** A batch is repeated whole. A command gets larger ones, because each costs the start of a process. */
const batchBytesMax = { output: 64 * 2 ** 10, command: 2 ** 20 };

export interface ExecOption {
  readonly exec?: string;
}

export interface BatchTarget {
  readonly isTerminal: boolean;
  /** For entries of a log, unless one alone is larger. A batch of a stream is one chunk of its read. */
  readonly batchBytesMax: number;
  /** Resolves when the batch is acknowledged. Any of `signals` ends a command, whose status then does not count. */
  deliver(batch: Buffer, signals?: readonly AbortSignal[]): Promise<void>;
}

/** `flag` names the saved position. */
export function execOption(flag: string): Option {
  return new Option(
    '--exec <command>',
    `with ${flag}: run this shell command on each batch, which it acknowledges by reading all its input and exiting with status 0`,
  );
}

/** Returns undefined unless a position is saved, that is, unless `flag` has given a `name`. */
export function batchTargetFor(
  flag: string,
  name: string | undefined,
  { exec }: ExecOption,
  interruption: Interruption,
): BatchTarget | undefined {
  if (name === undefined) {
    if (exec === undefined) return undefined;
    throw invalid(`--exec requires ${flag} NAME; to save no position, use a pipe`);
  }
  if (exec === undefined) return outputTarget(flag);
  if (exec.trim() === '') throw invalid("--exec needs a command, as in --exec './import.sh'");
  const command = new BatchRunner(exec, interruption);
  return {
    isTerminal: false,
    batchBytesMax: batchBytesMax.command,
    deliver: (batch, signals = []) => command.run(batch, signals),
  };
}

function outputTarget(flag: string): BatchTarget {
  const output = new Output();
  if (output.isPipe)
    throw invalid(
      `${flag} cannot print into a pipe or socket, because the position would pass data that the reader has not processed; ` +
        'pass the reader as --exec COMMAND, or redirect the output to a file',
    );
  return {
    isTerminal: process.stdout.isTTY,
    batchBytesMax: batchBytesMax.output,
    async deliver(batch) {
      await output.write(batch);
      await output.flush();
      if (output.closed) throw Object.assign(new Error('the output was closed'), { code: 'EPIPE' });
    },
  };
}
