/** What the command lines of the benchmarks share. */
import type { Command, OptionValues } from 'commander';
import { InvalidArgumentError, Option } from 'commander';
import { tuneV8 } from '../cli/shared/v8.js';

/** Parses the command line, runs `main`, and exits. An application that embeds a node runs with V8's default flags. */
export async function runProgram<Flags extends OptionValues>(
  command: Command,
  main: (flags: Flags, signal: AbortSignal) => Promise<void>,
  { tunesV8 = true } = {},
): Promise<never> {
  if (tunesV8) tuneV8();
  // Every server of every contender has an exit listener.
  process.setMaxListeners(0);
  try {
    await main(command.parse().opts<Flags>(), interruption());
  } catch (error) {
    tell(`error: ${describe(error)}`);
    process.exitCode = 1;
  }
  // A measurement that was interrupted may still wait for an answer.
  process.exit();
}

/** The command that repeats this run, without the path of its output. */
export function invocation(script: string): string {
  const args = process.argv
    .slice(2)
    .filter((arg, index, all) => !arg.startsWith('--json') && all[index - 1] !== '--json');
  return ['npm run bench --', script, ...args].join(' ');
}

/** The first signal stops what runs and removes its data; a second one ends this process. */
function interruption(): AbortSignal {
  const controller = new AbortController();
  const interrupt = () => {
    if (controller.signal.aborted) process.exit(1);
    controller.abort(new Error('interrupted'));
  };
  process.on('SIGINT', interrupt);
  process.on('SIGTERM', interrupt);
  return controller.signal;
}

export function names<T extends string>(
  flags: string,
  description: string,
  known: readonly T[],
): Option {
  return new Option(flags, `${description}: ${known.join(', ')}`).argParser((text) =>
    text.split(',').map((name) => {
      const match = known.find((one) => one === name);
      if (match === undefined)
        throw new InvalidArgumentError(`'${name}' is unknown; choose from ${known.join(', ')}.`);
      return match;
    }),
  );
}

export function tell(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** With what it was caused by, which names the server's own words. */
function describe(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const cause = error.cause === undefined ? '' : `: ${describe(error.cause)}`;
  return `${error.message}${cause}`;
}
