/**
 * Opaque calls from a client to a service in the application of one node. Stream gateways use them to reach
 * the shards on other nodes. They are not part of the public API.
 */
import { LogLogError } from './errors.js';
import type { Outcome } from './errors.js';
import { batchBytesMax } from './limits.js';
import type { WaitForCapacity } from './service.js';

/** Limits a request or a reply to the largest batch, and space for what describes it. */
export const relayBytesMax = batchBytesMax + 2 ** 19;

export type RelayRight = 'read' | 'append';

export interface RelayRequest {
  readonly service: string;
  /** Requires the `append` permission on the log instead of `read`. */
  readonly appends: boolean;
  readonly payload: Buffer;
  readonly clusterId?: string;
  /** The client's release; empty if it names none. Absent on a stream, which follows an accepted unary call. */
  readonly release?: string;
}

export interface RelayReply {
  readonly payload: Buffer;
}

export interface RelayService {
  relay(
    request: RelayRequest,
    signal: AbortSignal,
    waitForCapacity?: WaitForCapacity,
  ): Promise<RelayReply>;
}

export interface RelayedCall {
  /** Undefined for the default log. The node need not have a replica of it. */
  readonly log: string | undefined;
  /** The permission that was checked. The handler must reject whatever needs another. */
  readonly right: RelayRight;
  readonly payload: Buffer;
  /** Set while the node cannot confirm reads. The handler throws it instead of holding a linearizable read. */
  readonly refusal?: LogLogError;
}

/** A LogLogError that it throws reaches the caller unchanged. */
export type RelayHandler = (call: RelayedCall, signal: AbortSignal) => Promise<Buffer>;

export interface RelayHost {
  /** Announces the service to the cluster and replaces its handler. The result unregisters this handler. */
  register(service: string, handler: RelayHandler): () => void;
}

/** Replies with the JSON of `GroupSample[]`. It serves only its own node: it is not announced, and clients cannot call it. */
export const groupSamplesService = 'group-samples';

/** Like `groupSamplesService`, with the JSON of `FeedSummary[]`. */
export const feedSamplesService = 'feed-samples';

export type GroupFigures = Readonly<
  Record<
    | 'pending'
    | 'leased'
    | 'parked'
    | 'retrying'
    | 'deadLetters'
    | 'pendingBytes'
    | 'oldestWaitMs'
    | 'missedBytes',
    number
  > & { scanning: boolean }
>;

export interface GroupSample {
  readonly name: string;
  /** Absent if a log of the consumer group cannot be read. */
  readonly lag?: GroupFigures | undefined;
}

export interface LocalRelays {
  /** A call by the node itself. Resolves with undefined if the service is not registered. */
  callLocal(service: string): Promise<Buffer | undefined>;
}

export function checkRelayed({ length }: Buffer, outcome: Outcome): void {
  if (length <= relayBytesMax) return;
  const message = `a relayed message may have at most ${relayBytesMax} bytes, got ${length}`;
  throw new LogLogError('BATCH_TOO_LARGE', message, { outcome, limit: relayBytesMax });
}

/** A handler that fails unexpectedly may have taken effect. */
export function handlerFailure(error: unknown): LogLogError {
  if (error instanceof LogLogError) return error;
  const message = `the handler of a relayed call failed: ${String(error)}`;
  return new LogLogError('INTERNAL', message, { outcome: 'unknown', cause: error });
}
