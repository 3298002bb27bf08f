/** The messages that instances exchange through the stream. They are a stored format; see encoding.ts. */

/** The sockets of a namespace that are in one of `rooms`, or all if it is empty, and in none of `except`. */
export interface Audience {
  readonly nsp: string;
  readonly rooms: readonly string[];
  readonly except: readonly string[];
}

export interface ClientEvent extends Audience {
  /** The event name and its arguments. */
  readonly data: readonly unknown[];
  readonly volatile?: boolean | undefined;
  readonly compress?: boolean | undefined;
}

export interface Broadcast extends ClientEvent {
  readonly type: 'broadcast';
  /** Set if the event is replayed to clients that recover their session. */
  readonly recoverable?: boolean | undefined;
}

interface ServerEvent {
  readonly nsp: string;
  readonly data: readonly unknown[];
}

/** Carried out by every other instance, without a reply. */
export type Command =
  | Broadcast
  | (Audience & { readonly type: 'join' | 'leave'; readonly targets: readonly string[] })
  | (Audience & { readonly type: 'disconnect'; readonly close: boolean })
  | (ServerEvent & { readonly type: 'serverSideEmit' });

/** Every other instance sends a reply at once, so that silence means failure. */
export type Request =
  | (ClientEvent & { readonly type: 'broadcastWithAck'; readonly timeoutMs: number })
  | (Audience & { readonly type: 'fetchSockets' })
  | (ServerEvent & { readonly type: 'serverSideEmitWithAck' })
  | { readonly type: 'releaseSession'; readonly nsp: string; readonly sid: string };

export interface Reply {
  readonly type: 'reply';
  /** The `from` and `seq` of the request. */
  readonly to: string;
  readonly request: number;
  readonly values: readonly unknown[];
  /** Set if the only value is undefined, which JSON stores as null. */
  readonly isVoid?: boolean | undefined;
  readonly last: boolean;
  readonly error?: string | undefined;
}

export interface SessionRecord {
  readonly type: 'session';
  readonly nsp: string;
  readonly pid: string;
  readonly sid: string;
  /** Increases with each recovery, which fences the records of the previous instance. */
  readonly generation: number;
  /** An `ended` session cannot be recovered. */
  readonly state: 'connected' | 'disconnected' | 'ended';
  readonly rooms: readonly string[];
  readonly data: unknown;
  readonly timeMs: number;
  /** The server's `maxDisconnectionDuration`. */
  readonly keepMs: number;
}

/** `present` answers `hello`, or shows that a busy instance is alive. `gap` stands for messages that the sender had to drop. */
export type Control =
  | { readonly type: 'hello' | 'present' }
  | {
      readonly type: 'gap';
      /** Set once the sender's queue has recovered, if it had to drop a command. */
      readonly reconnect?: boolean | undefined;
    }
  | { readonly type: 'gone'; readonly instance: string };

export type Body = Command | Request | Reply | SessionRecord | Control;

export interface Envelope {
  /** The random ID of the sending instance. */
  readonly from: string;
  /** Counts the messages of that instance from 1. */
  readonly seq: number;
}

export type Message = Body & Envelope;
