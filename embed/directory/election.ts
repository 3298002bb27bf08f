/** Waits until this process holds the lock of a data directory, or another that holds it can be attached to. */
import { sleep } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { DirectoryLock } from '../../server/disk/disk.js';
import type { Plan } from './plan.js';

/** How long `open` waits for a holder without a socket, such as an exclusive one during a deployment. */
export const lockWaitMsMax = 15_000;

/** A command waits only for an owner that is starting or closing. */
const commandWaitMsMax = 2000;

/** An owner listens right after it has taken the lock, and stops shortly before it releases it. */
const explainAfterMs = 5000;

/** A successor must be quicker than the processes that have yet to load the code of an owner. */
const pollMs = { successor: 5, other: 50 };

export interface ElectionParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stopping: AbortSignal;
  /** Throws DIRECTORY_IN_USE. */
  lock(this: void): Promise<DirectoryLock>;
  /** Rejects unless an owner listens. */
  probe(this: void): Promise<void>;
}

/** Resolves with undefined if another process is the owner, or this one is stopping. */
export async function runElection(
  { directory, kind, isCommand }: Pick<Plan, 'directory' | 'kind' | 'isCommand'>,
  parts: ElectionParts,
): Promise<DirectoryLock | undefined> {
  const { clock, logger, stopping } = parts;
  const beganMs = clock.monotonicMs();
  let hasWarned = false;
  while (!stopping.aborted) {
    let refusal: LogLogError;
    try {
      return await parts.lock();
    } catch (error) {
      refusal = asLogLogError(error);
      if (refusal.code !== 'DIRECTORY_IN_USE' || kind === 'exclusive') throw refusal;
    }
    let reason: string;
    try {
      await parts.probe();
      return undefined;
    } catch (error) {
      reason = `${refusal.message.replace(/; stop that first$/, '')}; ${explanationOf(error)}`;
    }
    const waitedMs = clock.monotonicMs() - beganMs;
    if (kind === 'first' && waitedMs >= (isCommand ? commandWaitMsMax : lockWaitMsMax))
      throw new LogLogError('DIRECTORY_IN_USE', reason);
    if (waitedMs >= explainAfterMs && !hasWarned) {
      logger.warn({ directory, reason }, 'waiting for the lock of the data directory');
      hasWarned = true;
    }
    const delayMs = kind === 'successor' && !hasWarned ? pollMs.successor : pollMs.other;
    await sleep(clock, delayMs, stopping).catch(() => undefined);
  }
  return undefined;
}

/** The cause and the remedy, for a directory that is locked and whose socket cannot be used. */
function explanationOf(error: unknown): string {
  switch (systemCodeOf(error)) {
    case 'EACCES':
    case 'EPERM':
      return 'this user may not use its socket; run all processes as one user, or as one group that can write the directory';
    case 'ENOENT':
      return "it has no socket, so it is held by 'loglog serve', Node.start, an offline command or open with exclusive, or its disk is full; stop that process, connect to its port with the option cluster, or free disk space";
    case 'ECONNREFUSED':
      return 'its socket does not answer here, so it is held on another host or virtual machine, or by a program that does not share it; stop that, or connect to its port with the option cluster';
    default:
      return `its socket cannot be used: ${String(error)}; stop that process, or connect to its port with the option cluster`;
  }
}
