/** What a process can ask of a replica of the job store, whether that is in the process or behind a relay. */
import { unknownOperation } from '../machine.js';
import type { Call } from '../operations.js';
import type { Outcome } from '../core/refusal.js';
import type { SpaceDemand } from './space-demand.js';

/** The name under which a node announces that it serves jobs and locks. */
export const jobsService = 'jobs';

/** The longest wait of one call. A longer one is repeated, which also detects a replica that has lost its leader. */
export const waitMsMax = 5000;

/** The interval of a wait that an endpoint has no capacity for. */
export const pollMs = 250;

/** The waits that one request adds to a watch, and those that it drops. */
export const watchChangesMax = 1000;

/** `noSpace` is the message of a command that was refused for disk space, and so was not sent. */
export type WriteReply = { readonly outcomes: readonly Outcome[] } | { readonly noSpace: string };

export interface Wait {
  /** An operation that returns `NotYet` until the wait is over. */
  readonly call: Call;
  /** The queue or lock whose changes can end it. */
  readonly topic: string;
  readonly timeoutMs: number;
}

export interface KeyedWait extends Pick<Wait, 'call' | 'topic'> {
  /** Unique in its process. */
  readonly key: number;
}

/** Changes the watch of a process, and waits up to `waitMsMax` for the end of one of its waits. */
export interface WatchRequest {
  readonly id: string;
  readonly isNew?: boolean | undefined;
  readonly add: readonly KeyedWait[];
  readonly drop: readonly number[];
  readonly canWait?: boolean | undefined;
}

export type WatchReply =
  /** The watch no longer has these waits. */
  | { readonly ended: readonly (readonly [key: number, outcome: Outcome])[] }
  /** The replica has forgotten the watch, or is another one. */
  | { readonly isUnknown: true }
  /** The node is older than 0.8.0. */
  | { readonly isUnsupported: true };

/** The workers and event readers of one process, each as a line of BullMQ's client list. */
export interface Attendance {
  readonly process: string;
  /** Increases with every change. */
  readonly version: number;
  readonly names: readonly string[];
}

export interface Endpoint {
  /** Resolves when the replica of this process or its data directory has caught up, however long that takes. */
  load(): Promise<void>;
  /** A command with a demand is refused while disk space is short. */
  write(command: Buffer, demand: SpaceDemand | undefined): Promise<WriteReply>;
  /** Linearizable. Answers at least the first call, and the others as far as the size of a reply allows. */
  read(calls: readonly Call[]): Promise<readonly Outcome[]>;
  watch(request: WatchRequest, signal?: AbortSignal): Promise<WatchReply>;
  /** One wait alone, if it cannot be part of a watch. */
  wait(wait: Wait, signal?: AbortSignal): Promise<Outcome>;
  announce(attendance: Attendance): Promise<void>;
}

export function isPending(outcome: Outcome): boolean {
  return outcome.refused === undefined && Object(outcome.value).isPending === true;
}

/** Whether the machine's version, or the release of the node, lacks the operation. */
export function isUnknown(outcome: Outcome): boolean {
  return outcome.refused === 'invalid' && outcome.detail === unknownOperation;
}
