/**
 * Why a command was not applied. A deterministic failure occurs on every replica and can be skipped. A local
 * failure occurs on one: the others have applied the command, so skipping it would make the replicas diverge.
 */
import type { Entry } from '../proto/entries.js';
import { LogLogError } from '../proto/errors.js';

/** A deterministic failure: `apply` or `migrate` has thrown. */
export class FailedCommand extends LogLogError {
  readonly entry: Entry;

  constructor(machine: string, entry: Entry, cause: unknown) {
    const { offset } = entry;
    const message =
      `machine ${machine} stopped at offset ${offset}: ${String(cause)}; fix the code and restart, ` +
      `or skip the command with skip(${offset}) or the option skip: [${offset}] of Machine.open`;
    super('MACHINE_STOPPED', message, { end: offset, cause });
    this.entry = entry;
  }
}

/** A deterministic failure that the store detects after `apply` has returned, such as a deferred constraint. */
export class CommitRejected extends Error {}

/** A local failure of the store. */
export class StoreFailure extends LogLogError {
  /** The store has rolled the operation back, and a retry can succeed. */
  readonly isTransient: boolean;

  constructor(cause: unknown, isTransient = false) {
    const remedy = isTransient
      ? 'release the lock or free disk space'
      : 'fix the disk and reopen the machine, or delete the store to rebuild it from the log';
    const message = `the state store of this replica failed: ${String(cause)}; ${remedy}`;
    super(isTransient ? 'RESOURCE_EXHAUSTED' : 'DISK_FAILED', message, { cause });
    this.isTransient = isTransient;
  }
}

/** The store does not hold what was written to it. It is rebuilt from the log. */
export class StoreDamaged extends LogLogError {
  constructor(cause: unknown) {
    const message = `the state store of this replica is damaged: ${String(cause)}; it is being rebuilt from the log`;
    super('DATA_CORRUPT', message, { cause });
  }
}

const localCodes = /^(EIO|ENOSPC|EDQUOT|EROFS|EMFILE|ENFILE|ENOMEM|EBUSY)$/;

/** Whether an error that passed through `apply` describes this host rather than the command. */
export function isLocalFailure(error: unknown): boolean {
  if (error instanceof StoreFailure || error instanceof StoreDamaged) return true;
  if (error instanceof LogLogError) return error.code === 'DISK_FAILED';
  // Without `syscall`, the code is the application's own.
  const { code, syscall } = Object(error) as NodeJS.ErrnoException;
  return syscall !== undefined && localCodes.test(String(code));
}

/** LevelDB reports the cause only as text, in the words of the operating system. Node.js puts its code first. */
export function isDiskFull(error: unknown): boolean {
  return /\b(ENOSPC|EDQUOT): |No space left on device|Dis[ck] quota exceeded|not enough space on the disk/.test(
    String(error),
  );
}

export function asStoreFailure(error: unknown): StoreFailure | StoreDamaged {
  return error instanceof StoreFailure || error instanceof StoreDamaged
    ? error
    : new StoreFailure(error);
}
