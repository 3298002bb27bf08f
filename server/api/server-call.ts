/** The node's side of a call, whatever carries it. */
import type { TraceHeaders } from '../../common/tracing.js';
import type { GrpcStatusWithDetail } from '../../proto/grpc.js';
import type { ConnectionMemory } from './memory-budget.js';
import type { MessageHandlers } from './message-reader.js';

export interface CallHandlers extends MessageHandlers {
  /** The client cancelled the call, its deadline passed, or the connection broke. */
  onCancelled(): void;
}

/** What a call ends with. */
export type CallStatus = Pick<GrpcStatusWithDetail, 'code' | 'details'> &
  Partial<GrpcStatusWithDetail>;

/** What a stream that carries many calls needs of its connection. */
export interface Multiplexing {
  readonly memory: ConnectionMemory;
  /** An idle stream does not protect its connection from eviction. A stream begins idle. */
  setIdle(isIdle: boolean): void;
}

/** The messages of one call: over gRPC (grpc-call.ts), or from another thread (port-server.ts). */
export interface ServerCall {
  /** What the client sent with the call; absent if it is in this process. */
  readonly headers?: TraceHeaders;
  /** Messages that have not left yet. */
  readonly queuedMessages: number;
  /** `copies`: how many times a message of the client is in memory while it is handled. */
  start(handlers: CallHandlers, copies?: number, messageBytesMax?: number): void;
  /** Declares that the stream carries many calls. `drain` asks it to end after those in progress. */
  multiplex?(drain: () => void): Multiplexing | undefined;
  /** Keeps the memory of the last message, and takes no further ones. */
  pause(): void;
  resume(): void;
  /** Waits for the memory that the largest page takes. The next message that is sent is the page. */
  waitForCapacity(): Promise<void> | undefined;
  /** `onSent` is called when the message has left. */
  send(message: Buffer, onSent?: () => void): void;
  /** After the messages that were sent. */
  end(status?: CallStatus): void;
}
