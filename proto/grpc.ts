/** Errors as gRPC statuses, on both sides. */
// Only this class, because a process that attaches to a data directory needs nothing else of the package.
import { Metadata } from '@grpc/grpc-js/build/src/metadata.js';
import { errorDetail, rpcStatus } from './error-codec.js';
import type { ErrorCode, GrpcStatus, Outcome } from './errors.js';
import { errorCodes, grpcStatus, LogLogError } from './errors.js';

/** The trailer in which gRPC implementations look for a google.rpc.Status. */
const detailsTrailer = 'grpc-status-details-bin';
const detailTypeUrl = 'type.googleapis.com/loglog.v1.ErrorDetail';

/** The message travels twice in the trailers, for which HTTP/2 peers reserve as little as 8 KiB. */
const messageCharactersMax = 1024;

export interface GrpcStatusWithDetail {
  readonly code: number;
  readonly details: string;
  readonly metadata: Metadata;
}

/** What a server replies with. The text of any other error stays in the process: it may be secret. */
export function publicError(error: unknown): LogLogError {
  const known =
    error instanceof LogLogError
      ? error
      : new LogLogError('INTERNAL', 'internal error; see the log of the node');
  const message = wellFormed(known.message.slice(0, messageCharactersMax));
  return new LogLogError(known.code, message, known);
}

export function statusFromError(error: unknown): GrpcStatusWithDetail {
  const shown = publicError(error);
  const code = grpcStatus[statusOf(shown)];
  const metadata = new Metadata();
  const details = [{ typeUrl: detailTypeUrl, value: errorDetail.encode(shown) }];
  metadata.set(detailsTrailer, rpcStatus.encode({ code, message: shown.message, details }));
  return { code, details: shown.message, metadata };
}

/** Statuses on which proxies and retry policies send a call again. */
const repeatedStatuses: ReadonlySet<GrpcStatus> = new Set([
  'UNAVAILABLE',
  'INTERNAL',
  'RESOURCE_EXHAUSTED',
  'DEADLINE_EXCEEDED',
  'CANCELLED',
]);

/** An append that may be in the log already must not be repeated by somebody who does not know it. */
function statusOf({ code, outcome, retry }: LogLogError): GrpcStatus {
  const { status } = errorCodes[code];
  const isExact = outcome === 'none' || retry === 'safe';
  return isExact || !repeatedStatuses.has(status) ? status : 'ABORTED';
}

/**
 * The error of a failed call: the node's own if there is one, else what the transport says. Only the
 * caller knows which outcome a request has that got no reply.
 */
export function errorFromGrpc(error: unknown, outcome: Outcome): LogLogError {
  if (error instanceof LogLogError) return error;
  if (!isServiceError(error)) {
    return new LogLogError('INTERNAL', String(error), { outcome, cause: error });
  }
  return detailOf(error.metadata) ?? transportError(error, outcome);
}

/** The error of a call that had no connection to be sent on. */
export function unreachable(reason: string, cause?: unknown): LogLogError {
  const message = `node cannot be reached: ${reason}`;
  return new LogLogError('UNAVAILABLE', message, { outcome: 'none', cause });
}

interface ServiceErrorLike {
  readonly code: number;
  readonly details: string;
  readonly metadata: Metadata;
}

function isServiceError(error: unknown): error is ServiceErrorLike {
  return (
    error instanceof Error &&
    'code' in error &&
    typeof error.code === 'number' &&
    'details' in error &&
    typeof error.details === 'string' &&
    'metadata' in error &&
    error.metadata instanceof Metadata
  );
}

/** Undefined if the status does not come from a LogLog node, or is unreadable. */
function detailOf(metadata: Metadata): LogLogError | undefined {
  const [trailer] = metadata.get(detailsTrailer);
  if (!Buffer.isBuffer(trailer)) return undefined;
  try {
    const detail = rpcStatus
      .decode(trailer)
      .details.find(({ typeUrl }) => typeUrl === detailTypeUrl);
    return detail && errorDetail.decode(detail.value);
  } catch {
    return undefined;
  }
}

/** Statuses that gRPC itself, or a proxy between client and node, replies with. */
const transportCodes = new Map<number, readonly [ErrorCode, string]>([
  [grpcStatus.UNAVAILABLE, ['UNAVAILABLE', 'node cannot be reached']],
  [grpcStatus.CANCELLED, ['CANCELLED', 'call was cancelled']],
  [grpcStatus.DEADLINE_EXCEEDED, ['DEADLINE', 'call timed out']],
  [grpcStatus.RESOURCE_EXHAUSTED, ['RESOURCE_EXHAUSTED', 'connection limit exceeded']],
  [grpcStatus.INVALID_ARGUMENT, ['INVALID_ARGUMENT', 'request was rejected']],
  [
    grpcStatus.UNIMPLEMENTED,
    [
      'PROTOCOL_VERSION',
      'node does not implement this RPC; check the address, or upgrade the node',
    ],
  ],
]);

function transportError(error: ServiceErrorLike, outcome: Outcome): LogLogError {
  const proxyReply = proxyReplyIn(error);
  // grpc-js reports a terminated HTTP/2 session as INTERNAL, but a new connection will work.
  const isReset = /^(Received RST_STREAM|Write error)/.test(error.details);
  const [code, meaning] =
    transportCodes.get(isReset || proxyReply ? grpcStatus.UNAVAILABLE : error.code) ??
    (['INTERNAL', 'call failed'] as const);
  const message = `${meaning}: ${proxyReply ?? error.details}`;
  return new LogLogError(code, message, { outcome, cause: error });
}

/** Describes a reply that no node gives, and that therefore says nothing about the node's version or the request. */
function proxyReplyIn({ code, details }: ServiceErrorLike): string | undefined {
  const [, status] = /^Received HTTP status code (\d+)/.exec(details) ?? [];
  if (status !== undefined) return `a proxy or another server answered with HTTP status ${status}`;
  // Some proxies translate their own 404 into a gRPC status. A node names the method that it lacks.
  return code === grpcStatus.UNIMPLEMENTED && details === ''
    ? 'a proxy has no route to it'
    : undefined;
}

/** grpc-js percent-encodes the message, which throws on half a surrogate pair: replace it. */
function wellFormed(text: string): string {
  return Buffer.from(text).toString();
}
