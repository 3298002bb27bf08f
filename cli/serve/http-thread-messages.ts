/** What `serve` and its HTTP threads tell each other, besides the operations on streams. */
import type { MessagePort } from 'node:worker_threads';
import type { ListenAddress } from '../../common/listen.js';
import type { NodeFacts, ThreadLimits } from '../../embed/thread/gateway-link.js';
import type { LogRecord } from '../../embed/thread/thread-logger.js';
import type { ErrorCode, NodeOptions } from '../../index.js';

export interface HttpSettings {
  /** The value of `--streams`. */
  readonly address: string;
  readonly security: Pick<NodeOptions, 'tls' | 'access' | 'insecure' | 'clusterName'>;
  readonly origins: readonly string[] | undefined;
  readonly longPollMs: number | undefined;
}

export interface HttpThreadData extends HttpSettings {
  /** The link to the streams. The node's thread reads it once they are open. */
  readonly port: MessagePort;
  readonly limits: ThreadLimits;
  readonly usageMemory: SharedArrayBuffer;
  /** Its one element counts the requests that all threads have denied. */
  readonly denials: BigUint64Array;
  /** Its one element counts the log records that the node's thread has yet to write. */
  readonly unwrittenRecords: Int32Array;
}

/** In this order. The thread answers each with `done` or `failed`, and also its own start. */
export type HttpThreadCommand =
  | { readonly type: 'listen'; readonly at: ListenAddress }
  | { readonly type: 'open'; readonly node: NodeFacts }
  | { readonly type: 'close' };

export type FromHttpThread =
  | { readonly type: 'done' }
  | { readonly type: 'failed'; readonly code: ErrorCode; readonly message: string }
  | LogRecord;
