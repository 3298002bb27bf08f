/**
 * The one error class and its codes. Whether a retry can help and whether the outcome is known are
 * properties of the error, so nobody has to guess from a message.
 */

/** Standard gRPC status codes (grpc/grpc, doc/statuscodes.md). */
export const grpcStatus = {
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
} as const;
export type GrpcStatus = keyof typeof grpcStatus;

/**
 * The effect of the request that failed. `none`: nothing happened, and nothing will. `unknown`: it may
 * have happened, or may still happen.
 */
export type Outcome = 'none' | 'unknown';

/**
 * Whether to send the same request again. `safe`: it can succeed, and its entries will be in the log once.
 * `may-duplicate`: it can succeed, but the entries may then be there twice. `no`: it would fail again.
 */
export type Retry = 'safe' | 'may-duplicate' | 'no';

/** How a command ends (cli/output.ts gives the numbers). */
export type ExitKind =
  'failed' | 'usage' | 'unavailable' | 'deadline' | 'unknown' | 'conflict' | 'denied' | 'trimmed';

interface CodeFacts {
  readonly status: GrpcStatus;
  /** While the outcome is `none`. */
  readonly retry: 'safe' | 'no';
  readonly exit: ExitKind;
  /** @deprecated Use `retry`. */
  readonly retryable: boolean;
}

const facts = (
  status: GrpcStatus,
  retry: CodeFacts['retry'],
  exit: ExitKind,
  { retryable = retry === 'safe' } = {},
): CodeFacts => ({
  status,
  retry,
  exit,
  retryable,
});

/**
 * What each code means, and what to do about it. The outcome is `none` (nothing happened, and nothing
 * will) unless the code says otherwise; the client has already retried until its deadline.
 */
export const errorCodes = {
  // The caller's mistake: the same call fails again.

  /** An argument is invalid. Correct the one that the message names. */
  INVALID_ARGUMENT: facts('INVALID_ARGUMENT', 'no', 'usage'),
  /** The append has no entries. Append at least one; it may be empty. */
  EMPTY_APPEND: facts('INVALID_ARGUMENT', 'no', 'failed'),
  /** An entry has more bytes than `limit`. Split it. */
  ENTRY_TOO_LARGE: facts('INVALID_ARGUMENT', 'no', 'failed'),
  /** The entries of one append do not fit into one batch. Use several appends, or a writer. */
  BATCH_TOO_LARGE: facts('INVALID_ARGUMENT', 'no', 'failed'),
  /** Entries do not have the lengths that they claim. Correct the client or the input file. */
  BAD_FRAMING: facts('INVALID_ARGUMENT', 'no', 'failed'),
  /** A body does not match its checksum: it was damaged in transit. Send it again. */
  BAD_CHECKSUM: facts('INVALID_ARGUMENT', 'safe', 'failed'),
  /** An offset is not an integer from 0 to 2^53 - 1. Use offsets that the log returned. */
  OFFSET_INVALID: facts('INVALID_ARGUMENT', 'no', 'usage'),
  /** The log ends at `end`, before this offset. If the offset was saved, the log may have been restored since. */
  OFFSET_BEYOND_END: facts('OUT_OF_RANGE', 'safe', 'failed'),
  /** The log no longer has this offset. Continue from `firstOffset`, and accept the gap. */
  OFFSET_TRIMMED: facts('OUT_OF_RANGE', 'no', 'trimmed'),
  /** The log was restored or recovered, so saved offsets may refer to other entries. Rebuild what was derived from them. */
  HISTORY_CHANGED: facts('FAILED_PRECONDITION', 'no', 'conflict'),
  /** A limit is not a positive integer. Correct the option that the message names. */
  LIMIT_INVALID: facts('INVALID_ARGUMENT', 'no', 'usage'),
  /** The cluster has no node with this id. Use one that `status` lists. */
  UNKNOWN_NODE: facts('NOT_FOUND', 'no', 'usage'),

  // The state of the log forbids it.

  /** The members cannot change in this way, or not yet: the message says what is missing. */
  CHANGE_REJECTED: facts('FAILED_PRECONDITION', 'no', 'conflict'),
  /** Others have appended since: the data ends at `end`, not at `expect`. Read up to `end`, then decide. */
  CONDITION_FAILED: facts('FAILED_PRECONDITION', 'no', 'conflict'),
  /** `expect` is after the end of the log, at `end`. Use an offset that this log returned. */
  CONDITION_AHEAD: facts('FAILED_PRECONDITION', 'no', 'conflict', { retryable: true }),
  /** Another fencing token is in force: this process has lost its lease. Stop writing. */
  TOKEN_MISMATCH: facts('FAILED_PRECONDITION', 'no', 'denied'),
  /**
   * A newer producer with the same id has taken over. Create a new writer. For entries that were sent
   * before, the outcome may be `unknown`.
   */
  EPOCH_FENCED: facts('FAILED_PRECONDITION', 'no', 'denied'),
  /**
   * The log has forgotten this producer: one without a name after 4,096 others, one with a name after 40
   * days at least. Create a new writer. For entries that were sent before, the outcome may be `unknown`: read
   * the log for them.
   */
  PRODUCER_EXPIRED: facts('FAILED_PRECONDITION', 'no', 'conflict'),
  /** The log has other bytes under this sequence number. Number each batch once; our client does. */
  SEQUENCE_REUSED: facts('FAILED_PRECONDITION', 'no', 'conflict'),
  /** The log has other entries under this key. Use each key for one append. */
  KEY_REUSED: facts('ALREADY_EXISTS', 'no', 'conflict'),
  /**
   * `apply` of a machine has thrown for the command at offset `end`. Correct it and restart, or skip the command.
   */
  MACHINE_STOPPED: facts('FAILED_PRECONDITION', 'no', 'failed'),

  // The cluster cannot do it now.

  /** This node is not the leader. Ask `leader`, if it is set; our client does. */
  NOT_LEADER: facts('UNAVAILABLE', 'safe', 'unavailable'),
  /** The cluster has no leader. Check that a majority of its nodes is running, then try again. */
  NO_LEADER: facts('UNAVAILABLE', 'safe', 'unavailable'),
  /**
   * No node can be reached, or a connection broke. Check addresses and nodes, then try again. The
   * outcome is `unknown` if an append was in flight.
   */
  UNAVAILABLE: facts('UNAVAILABLE', 'safe', 'unavailable'),
  /**
   * A queue, a disk or the log's memory for names and keys is full: the message says which. Free space, or
   * wait for earlier calls before making more.
   */
  RESOURCE_EXHAUSTED: facts('RESOURCE_EXHAUSTED', 'safe', 'unavailable'),
  /** The other node did not take over leadership. Check with `status` that it keeps up; try again. */
  TRANSFER_FAILED: facts('ABORTED', 'safe', 'failed'),
  /** The node is stopping. Ask another one; our client does. */
  SHUTTING_DOWN: facts('UNAVAILABLE', 'safe', 'unavailable'),

  // The wrong party.

  /** A node or directory belongs to another cluster. Check the addresses, or the directory. */
  WRONG_CLUSTER: facts('FAILED_PRECONDITION', 'no', 'denied'),
  /** An address or directory belongs to another node. Check the addresses, or the directory. */
  WRONG_NODE: facts('FAILED_PRECONDITION', 'no', 'denied'),
  /** Client and node speak different versions of the protocol. Upgrade the older one. */
  PROTOCOL_VERSION: facts('FAILED_PRECONDITION', 'no', 'failed'),
  /** An HTTP/1 request reached the gRPC port. Use a gRPC client, and a proxy that forwards HTTP/2. */
  NOT_GRPC: facts('INVALID_ARGUMENT', 'no', 'failed'),

  /** Authentication failed. Connect with a certificate or token listed in the access file. */
  UNAUTHENTICATED: facts('UNAUTHENTICATED', 'no', 'denied'),
  /** The client lacks the permission for this call. Grant it in the access file. */
  PERMISSION_DENIED: facts('PERMISSION_DENIED', 'no', 'denied'),

  // The client's own end of it.

  /**
   * The call did not finish within its timeout; the message ends with the last obstacle. For an append
   * the outcome is `unknown` once it was sent: read the log, or use `expect`, before repeating it.
   */
  DEADLINE: facts('DEADLINE_EXCEEDED', 'safe', 'deadline'),
  /** The caller's signal was aborted. The outcome is as with DEADLINE. */
  CANCELLED: facts('CANCELLED', 'safe', 'failed'),
  /** The client or writer is closed. Create a new one. The outcome is as with DEADLINE. */
  CLOSED: facts('CANCELLED', 'no', 'failed'),

  // The node's disk, directory and sockets.

  /** Stored bytes do not match their checksums. Other nodes repair them; run `loglog verify`. */
  DATA_CORRUPT: facts('DATA_LOSS', 'safe', 'failed', { retryable: false }),
  /**
   * A read, write or sync has failed, and the node stops. Check the disk, then start the node again.
   * Entries that were being written have the outcome `unknown`.
   */
  DISK_FAILED: facts('INTERNAL', 'safe', 'failed', { retryable: false }),
  /** Another process uses this data directory. Stop it first, or use another directory. */
  DIRECTORY_IN_USE: facts('FAILED_PRECONDITION', 'safe', 'failed'),
  /** The data directory has other files, and no LogLog data. Use an empty one. */
  DIRECTORY_NOT_EMPTY: facts('FAILED_PRECONDITION', 'no', 'failed'),
  /**
   * A file or a batch was written by a version of LogLog that this one does not know. Upgrade. A client can
   * also leave the batch out, and read on from `end`.
   */
  FORMAT_UNKNOWN: facts('FAILED_PRECONDITION', 'no', 'failed'),
  /** An option of the node is invalid. Correct the one that the message names. */
  CONFIG_INVALID: facts('INVALID_ARGUMENT', 'no', 'usage'),
  /** Another process listens on this port. Stop it, or choose another port. */
  ADDRESS_IN_USE: facts('FAILED_PRECONDITION', 'safe', 'failed'),
  /** A defect in LogLog. Please report it. The outcome may be `unknown`. */
  INTERNAL: facts('INTERNAL', 'safe', 'failed', { retryable: false }),
} as const satisfies Record<string, CodeFacts>;
export type ErrorCode = keyof typeof errorCodes;

export interface LeaderHint {
  readonly id: string;
  /** Where it serves clients, if that is known. */
  readonly address?: string;
}

/** What an error can carry beyond its code and message, where it applies. */
export interface ErrorExtras {
  readonly outcome?: Outcome;
  /** Only if it does not follow from code and outcome: repeating this request is exact. */
  readonly retry?: Retry;
  readonly leader?: LeaderHint;
  /** The first offset that is still kept. */
  readonly firstOffset?: number;
  /** The actual end that a condition or offset was compared with, or that of a batch that nobody can read. */
  readonly end?: number;
  /** The limit that was exceeded. */
  readonly limit?: number;
  readonly cause?: unknown;
}

/**
 * Every failure of LogLog. `code` says what happened (see `errorCodes`), `outcome` whether the request
 * has taken effect, and `retry` whether to send it again.
 *
 * ```js
 * import { connect, LogLogError } from '@loglog/loglog';
 *
 * const client = await connect('localhost:7600');
 * const { end } = await client.append('mine');
 * await client.append('theirs');
 * try {
 *   await client.append('too late', { expect: end });
 * } catch (error) {
 *   if (!(error instanceof LogLogError) || error.code !== 'CONDITION_FAILED') throw error;
 *   console.log(`somebody else has appended: the log ends at ${error.end}`);
 * }
 * await client.close();
 * ```
 */
export class LogLogError extends Error {
  override readonly name = 'LogLogError';
  readonly code: ErrorCode;
  readonly retry: Retry;
  readonly outcome: Outcome;
  declare readonly leader?: LeaderHint;
  declare readonly firstOffset?: number;
  declare readonly end?: number;
  declare readonly limit?: number;

  constructor(code: ErrorCode, message: string, extras: ErrorExtras = {}) {
    super(message, extras.cause === undefined ? undefined : { cause: extras.cause });
    this.code = code;
    this.outcome = extras.outcome ?? 'none';
    this.retry = extras.retry ?? retryOf(code, this.outcome);
    if (extras.leader !== undefined) this.leader = extras.leader;
    if (extras.firstOffset !== undefined) this.firstOffset = extras.firstOffset;
    if (extras.end !== undefined) this.end = extras.end;
    if (extras.limit !== undefined) this.limit = extras.limit;
  }

  /** @deprecated Use `retry`, which also says whether a retry can create duplicates. */
  get retryable(): boolean {
    return errorCodes[this.code].retryable;
  }
}

function retryOf(code: ErrorCode, outcome: Outcome): Retry {
  const { retry } = errorCodes[code];
  return retry === 'safe' && outcome === 'unknown' ? 'may-duplicate' : retry;
}

/** What a service threw; anything but a LogLogError is a defect in it. */
export function asLogLogError(error: unknown): LogLogError {
  if (error instanceof LogLogError) return error;
  return new LogLogError('INTERNAL', `unexpected error: ${String(error)}`, { cause: error });
}

/** The same error with another outcome. */
export function withOutcome(error: LogLogError, outcome: Outcome): LogLogError {
  if (error.outcome === outcome) return error;
  const { retry: _, ...extras }: ErrorExtras = error;
  return new LogLogError(error.code, error.message, { ...extras, outcome, cause: error.cause });
}

/** The same error of a request that the log recognizes when it is sent again. */
export function exactly(error: LogLogError): LogLogError {
  if (error.retry !== 'may-duplicate') return error;
  const extras: ErrorExtras = error;
  return new LogLogError(error.code, error.message, {
    ...extras,
    retry: 'safe',
    cause: error.cause,
  });
}

/** Throws INTERNAL: after a defect, failing is safer than going on in an unknown state. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new LogLogError('INTERNAL', `assertion failed: ${message}`);
}
