/** For commands that work on the default log, on one named log or on all logs. */
import { Option } from 'commander';
import type { Client, ListLogsReply } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import { parseLogName } from './command-options.js';
import { describeError, warn } from './output.js';

/** Longer than an election. */
const quorumTimeoutMs = 5000;

export interface LogSelection {
  /** A log name or `defaultLog`. */
  readonly log?: string | undefined;
  readonly all?: true;
}

/** The name that access files also use. No named log can have it. */
export const defaultLog = '_default';

export const selectionOption = (): Option =>
  new Option('--log <name>', `only this log; ${defaultLog} is the default log`).argParser((text) =>
    text === defaultLog ? text : parseLogName(text),
  );

export const allOption = (what = 'every log (the default)'): Option =>
  new Option('--all', what).conflicts('log');

/** The selected log, if it is a named one. */
export function namedLogOf({ log }: LogSelection): string | undefined {
  return log === defaultLog ? undefined : log;
}

export function subjectOf(log: string | undefined): string {
  return log === undefined ? 'the default log' : `log ${log}`;
}

export async function listEvenWithoutQuorum(
  { logs }: Client,
  timeoutMs = quorumTimeoutMs,
): Promise<ListLogsReply> {
  try {
    return await logs.list({ timeoutMs });
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'DEADLINE') throw error;
    warn('no quorum of the default log has responded, so the list of logs may be outdated');
    return logs.list({ linearizable: false, timeoutMs });
  }
}

/** `selection` is a log name or `--all`. */
export function adoptionAdvice(selection: string): string {
  return `start the node, then run 'loglog logs adopt ${selection} --replace'; for an application with one voter that has used this directory, run that before the start`;
}

/** Lets a command continue with the other logs after one has failed, and fail at its end. */
export class LogFailures {
  readonly #failures = new Map<string, unknown>();

  /** `log` is undefined for the default log. */
  add(log: string | undefined, error: unknown): void {
    const subject = subjectOf(log);
    warn(`skipping ${subject}: ${describeError(error).message}`);
    this.#failures.set(subject, error);
  }

  /** Throws with the code of the first failure, if there was one. */
  check(verb: string, remedy = 'see the warnings above'): void {
    const [cause] = this.#failures.values();
    if (this.#failures.size === 0) return;
    if (!(cause instanceof LogLogError)) throw cause;
    const message = `could not ${verb} ${[...this.#failures.keys()].join(', ')}; ${remedy}`;
    throw new LogLogError(cause.code, message, { cause });
  }
}
