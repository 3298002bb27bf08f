/** What a node's worker thread and the application's thread tell each other, besides calls. */
import type { MessagePort } from 'node:worker_threads';
import type { NodeEvent, NodeOptions } from '../../server/index.js';
import type { NodeFacts, PlainError } from '../link/link.js';
import type { Plan } from '../directory/plan.js';
import type { LogRecord } from './thread-logger.js';

/** The thread of `Node.start`. The ports carry calls to the node, and those that it relays to the application. */
export interface NodeTask {
  readonly options: Omit<NodeOptions, 'logger' | 'thread'>;
  readonly port: MessagePort;
  readonly relayPort: MessagePort;
}

/** The thread of `open`, which competes for the directory. The port is the link of its own process. */
export interface OwnerTask {
  readonly plan: Plan;
  readonly port: MessagePort;
}

export interface ThreadData {
  readonly loglogTask: NodeTask | OwnerTask;
}

export type FromThread =
  | { readonly type: 'serving'; readonly facts: NodeFacts }
  | { readonly type: 'event'; readonly event: NodeEvent }
  | { readonly type: 'failed'; readonly error: PlainError }
  /** The code of an owner is loaded. */
  | { readonly type: 'prepared' }
  /** The last message; with an error, the node could not start, or not close everything. */
  | { readonly type: 'stopped'; readonly error?: PlainError }
  | LogRecord;

/** The only message to the thread. */
export interface StopRequest {
  /** See termination.ts. */
  readonly isTerminating: boolean;
}
