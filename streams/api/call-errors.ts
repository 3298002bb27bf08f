/** Turns the rejections of operations into the errors of direct calls. */
import { LogLogError } from '../../proto/errors.js';
import { errorCodeOf } from '../reply-status.js';
import { Rejected } from '../state/rejected.js';

export function callError(error: unknown, path?: string): unknown {
  if (!(error instanceof Rejected)) return error;
  const { reply } = error;
  // The rejection's own text is for HTTP clients. Calls to another node that is shutting down are retried.
  const message = reply.code === 'CLOSED' ? 'the streams are closed' : error.message;
  return new LogLogError(
    errorCodeOf(reply.code),
    path === undefined ? message : `${path}: ${message}`,
    reply.position === undefined ? {} : { position: reply.position },
  );
}

/** For `catch`, in a call that is not about one stream. */
export function throwCallError(error: unknown): never {
  throw callError(error);
}

/** For `catch`: returns undefined if the stream does not exist. */
export function unlessMissing(error: unknown): undefined {
  if (error instanceof LogLogError && error.code === 'STREAM_NOT_FOUND') return undefined;
  throw error;
}
