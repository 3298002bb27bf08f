/** The parts of the package `socket.io` that the adapter uses. It is not a dependency, so its types are unavailable. */

export interface Packet {
  readonly type: number;
  readonly data: readonly unknown[];
  /** Set if the sender waits for an acknowledgement. */
  readonly id?: number;
}

export const eventPacketType = 2;

export interface ServerSocket {
  readonly id: string;
  /** The private session ID, if the server has connection state recovery. */
  readonly pid: string;
  readonly nsp: Namespace;
  readonly recovered: boolean;
  readonly rooms: ReadonlySet<string>;
  readonly data: unknown;
  readonly handshake: object;
  readonly acks: Map<number, unknown>;
  readonly conn: { close(): void };
  packet(packet: Packet): void;
  disconnect(): void;
}

export interface Namespace {
  readonly name: string;
  readonly sockets: ReadonlyMap<string, ServerSocket>;
  readonly server: {
    /** Undefined until the server listens or is attached. */
    engine?: { close(): unknown };
    readonly opts: {
      readonly connectionStateRecovery?: { readonly maxDisconnectionDuration: number };
    };
  };
  _onServerSideEmit(args: readonly unknown[]): void;
}
