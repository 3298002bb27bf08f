/** Errors and leaders on the wire, which are part of several messages of loglog.proto. */
import type { ErrorCode, LeaderHint, Outcome, Retry } from './errors.js';
import { errorCodes, LogLogError } from './errors.js';
import type * as Wire from './messages.js';
import { message, withoutEmpty } from './schema.js';
import type { LeaderChange } from './node-status.js';
import type { Codec, Sparse } from './wire.js';
import { WireEnum } from './wire.js';

export function leaderToWire(leader: LeaderHint | undefined, term: number): Wire.LeaderChange {
  return { id: leader?.id ?? '', address: leader?.address ?? '', term };
}

export function leaderFromWire({ id, address, term }: Wire.LeaderChange): LeaderChange {
  return { term, ...(id !== '' && { leader: withoutEmpty({ id, address }, ['address']) }) };
}

const outcomes = new WireEnum<Outcome>(['none', 'unknown']);
const retries = new WireEnum<Retry>(['safe', 'may-duplicate', 'no']);
const wireErrorDetail = message('ErrorDetail');

export const errorDetail: Codec<LogLogError> = {
  encode: (error) => wireErrorDetail.encode(errorToWire(error)),
  decode: (bytes) => errorFromWire(wireErrorDetail.decode(bytes)),
};

export function errorToWire(error: LogLogError): Sparse<Wire.ErrorDetail> {
  const { code, message, firstOffset, end, limit } = error;
  const retry = retries.encode(error.retry);
  const outcome = outcomes.encode(error.outcome);
  const leader = error.leader === undefined ? null : leaderToWire(error.leader, 0);
  return { code, message, retry, outcome, leader, firstOffset, end, limit };
}

export function errorFromWire(detail: Wire.ErrorDetail): LogLogError {
  const { code, message, leader, firstOffset, end, limit } = detail;
  const known = Object.hasOwn(errorCodes, code);
  const retry = retries.decode(detail.retry);
  const hint = leader === null ? undefined : leaderFromWire(leader).leader;
  return new LogLogError(
    known ? (code as ErrorCode) : 'INTERNAL',
    known ? message : `${code}: ${message}`,
    {
      outcome: outcomes.decode(detail.outcome) ?? 'unknown',
      ...(retry !== undefined && { retry }),
      ...(hint !== undefined && { leader: hint }),
      ...(firstOffset !== undefined && { firstOffset }),
      ...(end !== undefined && { end }),
      ...(limit !== undefined && { limit }),
    },
  );
}

/** The shape of google.rpc.Status. */
export const rpcStatus: Codec<Wire.RpcStatus> = message('RpcStatus');
