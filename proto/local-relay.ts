/** Calls from a process to the machines of its data directory, whichever process runs them. Not part of the public API. */
import type { RelayedCall } from './relay.js';

export interface LocalCall extends RelayedCall {
  readonly service: string;
}

export interface LocalRelay {
  /** The id of the directory's node. */
  readonly id: string;
  /** False once the node has stopped permanently. Other nodes of its cluster may still serve. */
  readonly isUsable: boolean;
  /** Whether the node runs in this process, so that no reply can be lost. */
  readonly isOwner: boolean;
  /**
   * Waits while the directory has no owner. Rejects with SHUTTING_DOWN if the owner leaves, and can then be repeated. The
   * signal is passed on to the handler, whose reply still settles the call. The payload must not be used again.
   */
  call(call: LocalCall, signal?: AbortSignal): Promise<Buffer>;
  /** Calls the listener whenever another process has taken over. */
  onTakeover(listener: () => void): void;
}
