/** The errors that BullMQ and its users expect. Applications match these messages and codes, so they are BullMQ's. */
import type { ErrorExtras } from '../../../proto/errors.js';
import { LogLogError } from '../../../proto/errors.js';
import type { Reason } from '../../core/refusal.js';
import { Refusal } from '../../core/refusal.js';

export const missingParentCode = -5;

/** BullMQ does not retry a job that has failed with an error of this name. */
const unrecoverable = 'UnrecoverableError';

export interface ErrorContext {
  /** BullMQ's name for the operation. */
  readonly command: string;
  readonly jobId?: string | undefined;
  /** The state that the job had to be in. */
  readonly state?: string;
  readonly parentKey?: string;
}

function described(
  reason: Reason,
  { command, jobId, state = 'active', parentKey }: ErrorContext,
): [code: number | undefined, message: string] {
  switch (reason) {
    case 'missingJob':
      return [-1, `Missing key for job ${jobId}. ${command}`];
    case 'missingLock':
      return [-2, `Missing lock for job ${jobId}. ${command}`];
    case 'wrongState':
      return [-3, `Job ${jobId} is not in the ${state} state. ${command}`];
    case 'pendingChildren':
      return [-4, `Job ${jobId} has pending dependencies. ${command}`];
    case 'missingParent':
      return [missingParentCode, `Missing key for parent job ${parentKey}. ${command}`];
    case 'lockMismatch':
      return [-6, `Lock mismatch for job ${jobId}. Cmd ${command} from ${state}`];
    case 'otherParent':
      return [-7, `The parent job ${parentKey} cannot be replaced. ${command}`];
    case 'scheduled':
      return [
        -8,
        `Job ${jobId} belongs to a job scheduler and cannot be removed directly. ${command}`,
      ];
    case 'failedChildren':
      return [
        -9,
        `Cannot complete job ${jobId} because it has at least one failed child. ${command}`,
      ];
    case 'idCollision':
      return [-10, `Cannot create job scheduler iteration - job ID already exists. ${command}`];
    case 'slotsBusy':
      return [
        -11,
        `Cannot create job scheduler iteration - current and next time slots already have jobs. ${command}`,
      ];
    case 'notPaused':
      return [undefined, 'Cannot obliterate non-paused queue'];
    case 'hasActiveJobs':
      return [undefined, 'Cannot obliterate queue with active jobs'];
    default:
      return [undefined, `${command} was refused: ${reason}`];
  }
}

export function errorFor(error: unknown, context: ErrorContext): unknown {
  if (error instanceof LogLogError && error.code === 'INVALID_ARGUMENT')
    return Object.assign(error, { name: unrecoverable });
  if (!(error instanceof Refusal)) return error;
  const parentKey = error.message || (context.parentKey ?? '');
  const [code, message] = described(error.reason, { ...context, parentKey });
  const name = error.reason === 'failedChildren' ? unrecoverable : 'Error';
  return Object.assign(new Error(message), { name }, code !== undefined && { code });
}

/** Another attempt would repeat the handler's side effects, and then exceed the same limit. */
export function invalidArgument(message: string, extras?: ErrorExtras): LogLogError {
  const error = new LogLogError('INVALID_ARGUMENT', message, extras);
  return Object.assign<LogLogError, object>(error, { name: unrecoverable });
}

/** `added` names what the earlier parts of the bulk have added. */
export function partlyAdded(cause: unknown, added: string): LogLogError {
  const message = `addBulk added its first ${added}, and then failed: ${(cause as Error).message}`;
  const extras = { outcome: 'unknown', cause } as const;
  if (!(cause instanceof LogLogError)) return new LogLogError('INVALID_ARGUMENT', message, extras);
  if (cause.code === 'INVALID_ARGUMENT') return invalidArgument(message, extras);
  return new LogLogError(cause.code, message, extras);
}

/** BullMQ knows this message, and does not report it as an error of a worker that is closing. */
export function closedConnection(): LogLogError {
  return new LogLogError('CLOSED', 'Connection is closed.');
}
