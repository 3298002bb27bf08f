/** How replies appear outside: as an HTTP status, and as the error code of a direct call. Relayed replies have both. */
import type { ErrorCode } from '../proto/errors.js';
import type { Rejection, Reply } from './state/rejected.js';

const statuses: Readonly<Record<Reply['code'], number>> = {
  EXISTED: 200,
  PRODUCED: 200,
  CREATED: 201,
  DONE: 204,
  INVALID_ARGUMENT: 400,
  EPOCH_FENCED: 403,
  PERMISSION_DENIED: 403,
  STREAM_NOT_FOUND: 404,
  STREAM_CONFLICT: 409,
  STREAM_CLOSED: 409,
  OFFSET_TRIMMED: 410,
  STREAM_DELETED: 410,
  HISTORY_CHANGED: 410,
  WRONG_CLUSTER: 410,
  CONDITION_FAILED: 412,
  ENTRY_TOO_LARGE: 413,
  UNSUPPORTED_ENCODING: 415,
  MISDIRECTED: 421,
  RESOURCE_EXHAUSTED: 429,
  INTERNAL: 500,
  RESERVED_PATH: 501,
  UNAVAILABLE: 503,
  CLOSED: 503,
};

const codes = Object.keys(statuses) as Reply['code'][];

export function statusOf({ code }: Pick<Reply, 'code'>): number {
  return statuses[code];
}

export function errorCodeOf(code: Rejection): ErrorCode {
  if (code === 'STREAM_DELETED') return 'STREAM_NOT_FOUND';
  const isInternal =
    code === 'MISDIRECTED' || code === 'RESERVED_PATH' || code === 'UNSUPPORTED_ENCODING';
  return isInternal ? 'INVALID_ARGUMENT' : code;
}

/** A reply in the relay protocol. */
export interface RelayedReply extends Omit<Reply, 'code'> {
  readonly status: number;
  readonly code?: ErrorCode | undefined;
}

export function relayedReply(reply: Reply): RelayedReply {
  const status = statusOf(reply);
  return {
    ...reply,
    status,
    code: status < 300 ? undefined : errorCodeOf(reply.code as Rejection),
  };
}

export function replyIn({ status, code: errorCode, ...fields }: RelayedReply): Reply {
  if (status === 200)
    return { ...fields, code: fields.producer === undefined ? 'EXISTED' : 'PRODUCED' };
  const code = codes.find(
    (each) =>
      statuses[each] === status &&
      (errorCode === undefined || errorCodeOf(each as Rejection) === errorCode),
  );
  return { ...fields, code: code ?? 'INTERNAL' };
}
