/**
 * The outcome of a stream operation, independent of HTTP and of the direct calls. An operation resolves with its result
 * or throws; a rejection is a value only as the result of a command in the state machine, and in a response.
 *
 * `Rejected` is the answer to a request: another replica would give the same one, and its code selects the HTTP status.
 * A `LogLogError` is a failure of this replica or its log: the forwarder may try another, and HTTP answers 503. Both can
 * have the same code, such as RESOURCE_EXHAUSTED. `callError` converts a rejection for the callers of the public API.
 */
import { identifyAcrossCopies } from '../../proto/copies.js';
import type { StreamRecord } from './stream-record.js';
import { offsetToken, tailOf } from './stream-record.js';

/** The state of a producer, as reported in the headers of a response. */
export interface ProducerReply {
  readonly epoch?: number;
  readonly sequence?: number;
  /** The next sequence. It is set only if the request had a later one. */
  readonly expected?: number;
  readonly received?: number;
}

/** `PRODUCED`: a producer's data was stored. Its duplicate is `DONE`. */
export type Acceptance = 'DONE' | 'CREATED' | 'EXISTED' | 'PRODUCED';

/** Clients never see `MISDIRECTED`: the stream belongs to another log. */
export type Rejection =
  | 'INVALID_ARGUMENT'
  | 'PERMISSION_DENIED'
  | 'EPOCH_FENCED'
  | 'STREAM_NOT_FOUND'
  | 'STREAM_DELETED'
  | 'STREAM_CONFLICT'
  | 'STREAM_CLOSED'
  | 'OFFSET_TRIMMED'
  | 'HISTORY_CHANGED'
  | 'WRONG_CLUSTER'
  | 'CONDITION_FAILED'
  | 'ENTRY_TOO_LARGE'
  | 'UNSUPPORTED_ENCODING'
  | 'MISDIRECTED'
  | 'RESOURCE_EXHAUSTED'
  | 'RESERVED_PATH'
  | 'UNAVAILABLE'
  | 'CLOSED'
  | 'INTERNAL';

/** The outcome of a command or a request. */
export interface Reply<Stream = StreamRecord> {
  readonly code: Acceptance | Rejection;
  readonly message?: string;
  /** The stream after the request. */
  readonly stream?: Stream | undefined;
  /** For a fork or a restored stream, the offset at its tail, which may have another id than the stream. */
  readonly forkOffset?: string | undefined;
  readonly producer?: ProducerReply | undefined;
  /** For an `atomic` command, the offset after each append. */
  readonly offsets?: readonly string[];
  /** For OFFSET_TRIMMED in a feed, the position that continues after the gap. */
  readonly position?: string;
  /** The command had no effect, and must be submitted again with a resolved position. */
  readonly needsPosition?: true;
}

export type Accepted = Reply & { readonly code: Acceptance };

/** What the caller of a write uses of its stream. */
export type StreamEnd = Pick<
  StreamRecord,
  'id' | 'contentType' | 'tail' | 'isClosed' | 'error' | 'sequence' | 'usedMs' | 'tailCheck'
>;

/** The result of a write. */
export type Written = Reply<StreamEnd> & { readonly code: Acceptance };

/** Omits the other fields of the stream. Sessions store the result, so its fields and their order are a format. */
export function briefOf({ code, stream, forkOffset, producer, offsets }: Written): Written {
  if (offsets !== undefined) return { code, offsets };
  if (stream === undefined) return { code, producer };
  const { id, contentType, tail, isClosed, error, sequence, usedMs, tailCheck } = stream;
  const end = { id, contentType, tail, isClosed, error, sequence, usedMs, tailCheck } as StreamEnd;
  return { code, stream: end, forkOffset, producer };
}

export class Rejected extends Error {
  static {
    identifyAcrossCopies(this, 'Rejected');
  }

  readonly reply: Reply & { readonly code: Rejection };

  constructor(code: Rejection, message: string, more: Omit<Reply, 'code' | 'message'> = {}) {
    super(message);
    this.reply = { ...more, code, message };
  }
}

export function isAccepted<Stream>(
  reply: Reply<Stream>,
): reply is Reply<Stream> & { readonly code: Acceptance } {
  const { code } = reply;
  return code === 'DONE' || code === 'PRODUCED' || code === 'CREATED' || code === 'EXISTED';
}

/** Throws the reply if it is a rejection. */
export function accepted(reply: Reply): Accepted {
  if (isAccepted(reply)) return reply;
  throw new Rejected(reply.code as Rejection, reply.message ?? '', reply);
}

export function hasCode(error: unknown, code: Rejection): error is Rejected {
  return error instanceof Rejected && error.reply.code === code;
}

/** For `catch` after a `remove`, where a stream that is already gone is no error. */
export function unlessRemoved(error: unknown): undefined {
  if (hasCode(error, 'STREAM_NOT_FOUND') || hasCode(error, 'STREAM_DELETED')) return undefined;
  throw error;
}

/** The offset at the stream's tail after the request; empty if the reply has no stream. */
export function tailOffset({ stream, forkOffset }: Reply<StreamEnd>): string {
  return forkOffset ?? (stream === undefined ? '' : offsetToken(stream, tailOf(stream)));
}
