/** Where a machine keeps its state, and what that state reflects. */
import { checkRelease, internal } from '../../client/internal.js';
import type { LogLogError } from '../../proto/errors.js';

/** The machine's own data, which a store saves atomically with the applied offset. */
export interface StateMetadata {
  /** The history of the log. Absent in a new store, and in one written by version 0.1.0. */
  readonly lineage?: number | undefined;
  /** The hash chain value at the end of the last batch that was read. Absent before version 0.6.0. */
  readonly point?: { readonly end: number; readonly chain: string } | undefined;
  /**
   * Set if this state must not be used for automatic snapshots. It is `unproven` if it comes from a store without
   * metadata, `diverged` if it has differed from another replica, and `ahead` if it has commands that the log has
   * lost.
   */
  readonly doubt?: 'unproven' | 'diverged' | 'ahead' | undefined;
  /** The version of the state: 1 until `Machine.upgrade` raises it. */
  readonly version: number;
  /** Set while the machine has never had a command. Absent before version 0.13.0. */
  readonly isUnused?: true | undefined;
  /** The last snapshot in the log, so that a restart does not write another one early. */
  readonly snapshot?: {
    readonly offset: number;
    readonly bytes: number;
    /** The time of the first change since, or 0 if there is none. Absent before version 0.4.0. */
    readonly changedMs?: number;
    /** The incomplete snapshots since: their size as a multiple of the state, and the time of their last piece. */
    readonly attempts?: { readonly copies: number; readonly timeMs: number };
  };
}

export const initialMetadata: StateMetadata = { version: 1 };

/** The interface of a custom store for the state of a machine. See the option `store` of `Machine.open`. */
export interface StateStore<State> {
  /** The object that `apply` receives as `store`. */
  readonly state: State;
  /** The log offset up to which the state is current. It reflects every command before this offset, and no later one. */
  readonly applied: number;
  /**
   * The value last passed to `advance` or `restore`, saved atomically with `applied`; `{ version: 1 }` in a
   * new store. A store without it cannot be versioned or verified: it must be deleted after a restore, recovery or
   * revert, and once it has been reopened, its replica writes no automatic snapshots.
   */
  readonly metadata?: StateMetadata;
  /**
   * The approximate size of a snapshot, in bytes. Without it, deleting much of the state frees no space in the log
   * until more commands are written.
   */
  readonly bytes?: number;
  /**
   * A store that verifies its content calls the listener when it finds damage, or at once if it has found some. The
   * machine then rebuilds it with `restore`. Until then, the store must neither change its files nor return their content.
   */
  onDamage?(listener: (reason: LogLogError) => void): void;
  /** Runs `change` atomically. If it throws, the state must be unchanged. */
  transact<Result>(change: () => Result): Result;
  /**
   * Records that every command before the offset has been applied. The store may persist this later. To apply
   * backpressure while it writes, it can return a promise.
   */
  advance(offset: number, metadata?: StateMetadata): Promise<void> | undefined;
  /**
   * Returns a snapshot of the state as of this call, in pieces that `restore` can read. Commands may be applied
   * between pieces. The machine takes one snapshot at a time, and may abandon it. It copies each piece before it
   * requests the next, and never modifies one.
   */
  copy(): Generator<Buffer, void>;
  /**
   * Hashes the state as of the first step. Equal states return equal digests. Commands may be applied between
   * steps, so each step must be short; only an empty state returns without yielding.
   * Without it, replicas are not compared.
   */
  digest?(): Generator<void, string>;
  /**
   * Replaces the state with a snapshot. Until the call has resolved, the state must be empty and `applied` must be 0,
   * also after a crash. The store may retain the buffers.
   */
  restore(pieces: AsyncIterable<Buffer>, applied: number, metadata?: StateMetadata): Promise<void>;
  /** Resolves when everything that was applied is on the disk. Rejects if that has failed. */
  flush(): Promise<void>;
  /** Releases the store's files. The machine calls this when it is closed. */
  close(): Promise<void>;
}

/** Lets the applier commit several commands together. */
export interface CommandGroups {
  /** Whether a group may begin now. */
  isAllowed(): boolean;
  /**
   * Within `transact`, applies one or more of the commands, and returns their results. If this or the commit fails, the
   * cause may be the grouping, so the commands must then be applied one by one.
   */
  apply<Command extends { readonly end: number }, Result>(
    commands: Iterable<Command>,
    apply: (command: Command) => Result,
  ): Result[];
}

/** Only the SQLite store has groups. */
export function groupsOf(store: StateStore<unknown>): CommandGroups | undefined {
  checkRelease(store);
  return (store as { readonly [internal]?: CommandGroups })[internal];
}
