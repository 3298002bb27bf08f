/**
 * The connection between the owner of a data directory and a process that uses it. It carries the calls of proto/port.ts,
 * and the control messages below, which have the call number 0. Either side ignores a message type that it does not know.
 *
 * The owner sends `greeting` at once, the process answers `hello`, and calls begin after `ready`. An owner that closes
 * sends `prepare` to one process after another until one has `prepared`, then `leaving` to all, and closes the links once
 * it has released the lock.
 */
import { LogLogError } from '../../proto/errors.js';
import type { FromNode, ToNode } from '../../proto/port.js';
import type { NodeEvent } from '../../server/index.js';
import type { SharedOptions } from './plan.js';

/** Raised when a release can no longer serve the processes of earlier ones. */
export const linkVersion = 1;

/** The interval of `beat`, and of the checks for it. */
export const beatMs = 1000;

/** Who the node is, once it serves. */
export interface NodeFacts {
  readonly id: string;
  readonly clusterId: string;
  /** Where clients reach this node; `local:ID` if it has no port for them. */
  readonly address: string;
  /** Where the other nodes reach it; undefined in a cluster of one. */
  readonly peerAddress: string | undefined;
  /** Where it answers `/metrics`, `/livez` and `/readyz`; undefined without the option `http`. */
  readonly httpAddress: string | undefined;
}

export type OwnerControl = { readonly call: 0 } & (
  | {
      readonly type: 'greeting';
      /** The link versions that the owner serves. */
      readonly versions: readonly number[];
      readonly release: string;
      readonly pid: number;
    }
  | { readonly type: 'ready'; readonly node: NodeFacts; readonly options: SharedOptions }
  | { readonly type: 'beat' }
  | { readonly type: 'event'; readonly event: NodeEvent }
  | { readonly type: 'prepare' }
  /** The calls in flight are still answered. Later ones belong to the next owner. */
  | { readonly type: 'leaving'; readonly hasSuccessor: boolean }
  /** Sent only to the owner's own process. */
  | { readonly type: 'failed'; readonly error: PlainError }
);

export type ProcessControl = { readonly call: 0 } & (
  | { readonly type: 'hello'; readonly version: number }
  | { readonly type: 'preparing' }
  | { readonly type: 'prepared' }
  | { readonly type: 'declined' }
);

export type FromOwner = FromNode | OwnerControl;
export type ToOwner = ToNode | ProcessControl;

/** Delivers messages in order. Those that were sent before `close` arrive. */
export interface Link<Sent, Received> {
  send(messages: readonly Sent[], transferred?: readonly ArrayBuffer[]): void;
  /** Starts the delivery. `onClose` is called once, whichever side has closed the link. */
  listen(onMessage: (message: Received) => void, onClose: () => void): void;
  close(): void;
}

export type LinkToOwner = Link<ToOwner, FromOwner>;
export type LinkToProcess = Link<FromOwner, ToOwner>;

/** An error as data, because a structured clone of an Error loses its code. */
export type PlainError = Omit<LogLogError, 'name' | 'stack' | 'cause' | 'retryable'>;

export function plainError(error: LogLogError): PlainError {
  return Object.assign({ message: error.message }, error);
}

export function errorIn(error: PlainError): LogLogError {
  return new LogLogError(error.code, error.message, error);
}
