/** The resolver and sockets below a connection: gRPC, or the simulator. They have no timers of their own. */
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import type { NodeApi } from '../../proto/methods.js';

/** A connection has as many readers as its peer allows. HTTP/2 would queue a further one, and every later call behind it. */
export class ConnectionFull extends LogLogError {
  static {
    identifyAcrossCopies(this, 'ConnectionFull');
  }

  constructor(limit: number) {
    const message = `too many readers follow logs on this connection, which allows ${limit}; end some, or use another client`;
    super('RESOURCE_EXHAUSTED', message, { limit });
  }
}

/** The stages of one dial, in order. `securing` is the TLS handshake, and `greeting` that of HTTP/2. */
export type DialStage = 'resolving' | 'connecting' | 'securing' | 'greeting' | 'identifying';

/** Opens sessions to one address. */
export interface Dialler {
  /** Returns the endpoints (IP addresses) that the address has now. */
  resolve(): Promise<readonly string[]>;
  /** Aborting the signal closes the socket, also after the promise has resolved. */
  dial(
    endpoint: string,
    signal: AbortSignal,
    onStage: (stage: DialStage) => void,
  ): Promise<Session>;
}

export interface SessionOwner {
  /** Takes the calls that the session has accepted, but could not send before it ended. */
  readonly service: NodeApi;
  /** Called when the session takes no more calls. Those in flight may still complete. */
  onEnd(): void;
}

/** One socket to one process. It never reconnects. */
export interface Session {
  readonly service: NodeApi;
  readonly isOpen: boolean;
  owner: SessionOwner | undefined;
  /** The last `statusDigest` that the node has announced. HTTP/2 proxies announce none. */
  readonly statusDigest: number | undefined;
  /** Bytes that were written, and are not known to have arrived. */
  readonly unconfirmedBytes: number;
  /** See `Connection.transferredBytes`. Pings do not count. */
  transferredBytes(): number;
  /** Resolves with true after a round trip, and with false if the session ends first. */
  ping(): Promise<boolean>;
  /** Advances the session's own periodic work. Returns whether more of it remains. */
  tick?(): boolean;
  /** Ends the session after its calls in flight. */
  close(): void;
  /** Ends the session now. Its calls in flight fail with this reason. */
  destroy(reason: LogLogError): void;
}
