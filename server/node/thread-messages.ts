/** What a node in a thread of its own and the application's thread tell each other, besides calls. */
import type { Logger } from '../../common/logger.js';
import { errorDetail } from '../../proto/error-codec.js';
import type { LogLogError } from '../../proto/errors.js';
import { asBuffer } from '../../proto/port.js';
import type { NodeEvent } from '../replica/node-event.js';
import type { NodeOptions } from '../settings/options.js';

/** For the worker: MessagePorts for calls to the node, and for those that it relays to the application. */
export interface ThreadData<Port> {
  readonly options: Omit<NodeOptions, 'logger' | 'thread'>;
  readonly port: Port;
  readonly relayPort: Port;
}

/** Who the node is, once it serves. */
export interface NodeFacts {
  readonly id: string;
  readonly clusterId: string;
  /** Where clients reach this node; `local:ID` if it serves only its own process. */
  readonly address: string;
  /** Where the other nodes reach it; undefined in a cluster of one. */
  readonly peerAddress: string | undefined;
  /** Where it answers `/metrics`, `/livez` and `/readyz`; undefined without the option `http`. */
  readonly httpAddress: string | undefined;
}

export type FromThread =
  | { readonly type: 'serving'; readonly facts: NodeFacts }
  | { readonly type: 'event'; readonly event: NodeEvent }
  | { readonly type: 'failed'; readonly error: Uint8Array }
  /** The last message; with an error, the node could not start, or not close everything. */
  | { readonly type: 'stopped'; readonly error?: Uint8Array }
  | {
      readonly type: 'log';
      readonly level: keyof Logger;
      readonly fields: object;
      readonly message: string;
    };

/** The only message to the thread. */
export const stopRequest = 'stop';

/** Structured clones of errors lose their code. */
export const encodeError = (error: LogLogError): Uint8Array => errorDetail.encode(error);

export const decodeError = (bytes: Uint8Array): LogLogError => errorDetail.decode(asBuffer(bytes));
