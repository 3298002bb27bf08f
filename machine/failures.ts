/**
 * Why a command was not applied. A deterministic failure occurs on every replica and can be skipped. A local
 * failure occurs on one: the others have applied the command, so skipping it would make the replicas diverge.
 */
import { isNoSpaceCode, ownerAdvice, quotaAdvice, systemCodeOf } from '../common/system-codes.js';
import type { Entry } from '../proto/entries.js';
import { identifyAcrossCopies } from '../proto/copies.js';
import { LogLogError } from '../proto/errors.js';

/** A deterministic failure: `apply` or `migrate` has thrown. */
export class FailedCommand extends LogLogError {
  static {
    identifyAcrossCopies(this, 'FailedCommand');
  }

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
export class CommitRejected extends Error {
  static {
    identifyAcrossCopies(this, 'CommitRejected');
  }
}

/** The error of a command or snapshot that was refused for disk space. It was not sent. */
export class NoSpace extends LogLogError {
  static {
    identifyAcrossCopies(this, 'NoSpace');
  }

  constructor(message: string) {
    super('RESOURCE_EXHAUSTED', message, { outcome: 'none', retry: 'safe' });
  }
}

/** A local failure of the store. */
export class StoreFailure extends LogLogError {
  static {
    identifyAcrossCopies(this, 'StoreFailure');
  }

  /** The store has rolled the operation back, and a retry can succeed. */
  readonly isTransient: boolean;

  constructor(cause: unknown, isTransient = false) {
    const remedy = isTransient
      ? 'release the lock or free disk space'
      : 'fix the disk and reopen the machine, or delete the store to rebuild it from the log';
    const advice = isOverQuota(cause) ? quotaAdvice : isDenied(cause) ? ownerAdvice : remedy;
    const message = `the state store of this replica failed: ${String(cause)}; ${advice}`;
    super(isTransient ? 'RESOURCE_EXHAUSTED' : 'DISK_FAILED', message, { cause });
    this.isTransient = isTransient;
  }
}

/** The store does not hold what was written to it. It is rebuilt from the log. */
export class StoreDamaged extends LogLogError {
  static {
    identifyAcrossCopies(this, 'StoreDamaged');
  }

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
  const { syscall } = Object(error) as NodeJS.ErrnoException;
  return syscall !== undefined && localCodes.test(systemCodeOf(error));
}

/** LevelDB reports the cause only as text, in the words of the C library (glibc, musl, BSD) or of Windows. */
const fullDiskText = /\bENOSPC: |No space left on device|not enough space on the disk/;
const quotaText = /\bEDQUOT: |Dis[ck] quota exceeded|: Quota exceeded|storage quota was exceeded/;

/** Errors are wrapped a few times on their way out of a store. */
const causesMax = 4;

/** Whether the error or one of its causes says that the disk is full, or that a quota is exceeded. */
export function isDiskFull(error: unknown): boolean {
  const isFull = (each: unknown): boolean =>
    isNoSpaceCode(systemCodeOf(each)) || fullDiskText.test(String(each));
  return withCauses(error).some(isFull) || isOverQuota(error);
}

function isOverQuota(error: unknown): boolean {
  return withCauses(error).some(
    (each) => systemCodeOf(each) === 'EDQUOT' || quotaText.test(String(each)),
  );
}

/** As Node.js, LevelDB and SQLite report a file that belongs to another user. */
export function isDenied(error: unknown): boolean {
  return /\bEACCES: |: Permission denied|attempt to write a readonly database/.test(String(error));
}

function withCauses(error: unknown, left = causesMax): unknown[] {
  const { cause } = Object(error) as Error;
  return cause === undefined || left === 0 ? [error] : [error, ...withCauses(cause, left - 1)];
}

/** For an operation that may be repeated: a full disk becomes a transient failure, and any other error stays as it is. */
export function transientIfFull(error: unknown): unknown {
  if (isTransientFailure(error)) return error;
  const cause = error instanceof StoreFailure ? error.cause : error;
  return isDiskFull(cause) ? new StoreFailure(cause, true) : error;
}

export function isTransientFailure(error: unknown): error is StoreFailure & { isTransient: true } {
  return error instanceof StoreFailure && error.isTransient;
}

export function asStoreFailure(error: unknown): StoreFailure | StoreDamaged {
  return error instanceof StoreFailure || error instanceof StoreDamaged
    ? error
    : new StoreFailure(error);
}
