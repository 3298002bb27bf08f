/** How a client reaches a node. */
import type { NodeApi } from '../../proto/methods.js';
import type { NodeStatus } from '../../proto/node-status.js';

/** Connects when it is first used, and again after every failure. */
export interface Connection {
  readonly service: NodeApi;
  /**
   * Returns a monotonic count of the bytes that have moved on this connection in either direction,
   * including parts of unfinished messages. It distinguishes a slow transfer from a silent node. Uploaded
   * bytes are an estimate.
   */
  transferredBytes?(): number;
  /**
   * Whether the node answers, and would report the same leader, members and health as in this status of the default log.
   * It costs the node much less than a status request. False means that a request is needed.
   */
  confirms?(status: NodeStatus, signal: AbortSignal): Promise<boolean>;
  close(): void;
}

/** Opens connections: over gRPC, in this process, or in a simulator. */
export interface Transport {
  /** Never throws; an unreachable node surfaces as failed calls. */
  open(address: string): Connection;
}

/** Calls the node at `address` directly, and reaches all others through `others`. */
export function withLocalNode(address: string, service: NodeApi, others: Transport): Transport {
  return {
    open: (wanted) =>
      wanted === address ? { service, close: () => undefined } : others.open(wanted),
  };
}
