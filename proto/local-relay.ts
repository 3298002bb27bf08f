/** Calls from a process to the machines of its data directory, whichever process runs them. Not part of the public API. */
import { LogLogError } from './errors.js';
import type { RelayedCall } from './relay.js';

/** How long a call waits for an owner of the data directory that responds. */
export const ownerWaitMs = 30_000;

const unservedStart = 'no process has served data directory';

export function unserved(directory: string, causes: string): LogLogError {
  const message = `${unservedStart} ${directory} for ${ownerWaitMs / 1000} s; ${causes}`;
  return new LogLogError('UNAVAILABLE', message);
}

/** Whether a call has failed for lack of an owner, and not with the answer of one. */
export function isUnserved(error: unknown): boolean {
  return error instanceof LogLogError && error.message.startsWith(unservedStart);
}

export interface LocalCall extends RelayedCall {
  readonly service: string;
  /** Once it is overdue, the call fails as soon as the directory has no owner that responds. */
  readonly deadline?: { readonly isOverdue: boolean } | undefined;
  /** The call fails with SHUTTING_DOWN unless this is still the relay's `route`. */
  readonly route?: object | undefined;
}

export interface LocalRelay {
  /** The id of the directory's node. */
  readonly id: string;
  /** False once the node has stopped permanently. Other nodes of its cluster may still serve. */
  readonly isUsable: boolean;
  /** Whether the node runs in this process, so that no reply can be lost. */
  readonly isOwner: boolean;
  /**
   * The counters of records/service/key-stamps.ts, if the only node of the cluster runs in this process at this moment. A
   * node whose thread has died does not, even before the event loop reports that.
   */
  readonly keyStamps?: Int32Array | undefined;
  /** Changes when an owner leaves. The calls on one route arrive in order. */
  readonly route: object;
  /**
   * Waits while the directory has no owner. Rejects with SHUTTING_DOWN if the owner leaves, and can then be repeated. The
   * signal is passed on to the handler, whose reply still settles the call. The payload must not be used again.
   */
  call(call: LocalCall, signal?: AbortSignal): Promise<Buffer>;
  /** Calls the listener whenever another process has taken over. */
  onTakeover(listener: () => void): void;
}
