/** Where a machine keeps its state, and what that state reflects. */
import type { LogLogError } from '../../proto/errors.js';

/** What a state was derived from, besides its offset. */
export interface StateMetadata {
  /** The history of the log. Absent in a new store, and in one written by version 0.1.0. */
  readonly lineage?: number | undefined;
  /** The hash chain value at the end of the last batch that was read. Absent before version 0.6.0. */
  readonly point?: { readonly end: number; readonly chain: string } | undefined;
  /**
   * Why the state may not replace the commands in the log: it comes from a store without metadata, has differed from
   * another replica, or was found to have commands that the log has lost.
   */
  readonly doubt?: 'unproven' | 'diverged' | 'ahead' | undefined;
  /** The version of the state: 1 until `Machine.upgrade` raises it. */
  readonly version: number;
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

export interface StateStore<State> {
  /** What `apply` reads and changes. */
  readonly state: State;
  /** The state has every command before this offset of the log, and no other. */
  readonly applied: number;
  /**
   * The value last passed to `advance` or `restore`, saved atomically with `applied`; `{ version: 1 }` in a
   * new store. A store without it cannot be versioned or verified: it must be deleted after a restore, recovery or
   * revert, and once it has been reopened, its replica writes no automatic snapshots.
   */
  readonly metadata?: StateMetadata;
  /** The approximate size of a snapshot. Without it, deleting much of the state frees no log until more is written. */
  readonly bytes?: number;
  /**
   * A store that verifies its content calls the listener when it finds damage, or at once if it has found some. The
   * machine then rebuilds it with `restore`. Until then, the store must neither change its files nor return their content.
   */
  onDamage?(listener: (reason: LogLogError) => void): void;
  /** Whatever `change` throws, the state is as before. */
  transact<Result>(change: () => Result): Result;
  /**
   * Every command before the offset has been applied. The store may write that later, and may return a promise
   * when it has to catch up with writing first.
   */
  advance(offset: number, metadata?: StateMetadata): Promise<void> | undefined;
  /**
   * A snapshot of the state as of this call, in pieces that `restore` can read. Commands may be applied meanwhile.
   * One snapshot is taken at a time, and may be abandoned. A piece is copied before the next one is requested, and is
   * never changed.
   */
  copy(): Generator<Buffer, void>;
  /**
   * Hashes the state as of the first step. Equal states return equal digests. Commands may be applied between
   * steps, so each step must be short; only an empty state returns without yielding.
   * Without it, replicas are not compared.
   */
  digest?(): Generator<void, string>;
  /**
   * Replaces the state. Until it has resolved, also after a restart, the state is empty and `applied` is 0. The store
   * may keep the pieces.
   */
  restore(pieces: AsyncIterable<Buffer>, applied: number, metadata?: StateMetadata): Promise<void>;
  /** Resolves when everything that was applied is on the disk. Rejects if that has failed. */
  flush(): Promise<void>;
  /** Releases the store's files. The machine calls this when it is closed. */
  close(): Promise<void>;
}
