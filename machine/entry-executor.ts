/**
 * Executes the entries of a machine: runs `apply` or `migrate` in a transaction of the store, and commits the change
 * together with its offset and metadata. applier.ts supplies the entries, and handles the failures.
 */
import type { Client } from '../client/client.js';
import type { Entry } from '../proto/entries.js';
import { LogLogError } from '../proto/errors.js';
import { isRestoredRecord, startsWith } from '../proto/machine-entries.js';
import { ownedCopy } from '../proto/owned-bytes.js';
import type { Barrier } from './barrier.js';
import type { CommandCodec, Sent } from './command.js';
import type { Comparison } from './comparison.js';
import {
  asStoreFailure,
  CommitRejected,
  FailedCommand,
  isLocalFailure,
  isTransientFailure,
  transientIfFull,
} from './failures.js';
import type { BuiltInCommand, BuiltInOptions, MachineOptions } from './machine-options.js';
import type { Provenance } from './provenance.js';
import type { Snapshots } from './snapshots/snapshots.js';
import { KeyValueStore } from './store/key-value-store.js';
import type { CommandGroups, StateMetadata, StateStore } from './store/state-store.js';
import { initialMetadata } from './store/state-store.js';
import type { Watches } from './watches.js';

interface LoggedCommand {
  readonly sent: Sent;
  readonly entry: Entry;
}

export interface ExecutorParts<Result, State> {
  readonly options: MachineOptions<Result, State>;
  /** Undefined for the machine of an application. */
  readonly builtIn: BuiltInOptions | undefined;
  readonly client: Client;
  readonly codec: CommandCodec;
  readonly session: Buffer;
  /** As `storedIdOf` returns it. */
  readonly logId: string;
  readonly store: StateStore<State>;
  readonly provenance: Provenance;
  readonly barrier: Barrier;
  readonly snapshots: Snapshots<State>;
  readonly comparison: Comparison;
  readonly watches: Watches;
  /** A command of this session has been applied. */
  readonly onResult: (number: number, result: Result) => void;
}

export class EntryExecutor<Result, State> {
  /** The term of the last batch that was read; 0 before the first. */
  term = 0;
  /** The metadata that the next `advance` saves. The applier replaces it when it verifies or rebuilds the store. */
  metadata: StateMetadata;
  /** Offsets of commands that were already skipped when the store was opened or rebuilt. */
  skipped: ReadonlySet<number> | undefined;
  readonly #parts: ExecutorParts<Result, State>;
  readonly #flushSoon: () => void;

  /** `flushSoon` schedules a write of the store to its disk. */
  constructor(parts: ExecutorParts<Result, State>, flushSoon: () => void) {
    this.#parts = parts;
    this.#flushSoon = flushSoon;
    this.metadata = parts.store.metadata ?? initialMetadata;
  }

  get version(): number {
    return this.metadata.version;
  }

  /** Returns a promise if the store must catch up with writing before the next entry. */
  apply(entry: Entry): Promise<void> | undefined {
    const { session, snapshots, comparison } = this.#parts;
    const sent = this.#decode(entry);
    switch (sent?.kind) {
      case 'command':
        if (this.#isForeign(entry)) break;
        return this.#applyCommand(sent, entry);
      case 'upgrade':
        // Several replicas may have requested the same upgrade.
        if (Number(sent.data) === this.version + 1) return this.#upgrade(sent, entry);
        break;
      case 'compare':
        comparison.begin(entry.offset, sent, sent.session.equals(session));
        break;
      case 'digest':
        comparison.received(sent);
        break;
      case 'begin':
      case 'piece':
      case 'end':
        snapshots.received(sent, entry);
        if (sent.kind === 'end') this.#flushSoon();
        break;
      case undefined:
        snapshots.policy.passed(entry);
        break;
      case 'skip': // handled by the applier, which reads ahead
    }
    return this.advance(entry.end);
  }

  #decode({ offset, data }: Entry): Sent | undefined {
    return this.skipped?.has(offset) ? undefined : this.#parts.codec.decode(data);
  }

  /** A restore appends a command for the built-in machine `streams`. An application's machine of that name ignores it. */
  #isForeign({ data }: Entry): boolean {
    return this.#parts.builtIn === undefined && isRestoredRecord(data);
  }

  #applyCommand(sent: Sent, entry: Entry): Promise<void> | undefined {
    const { options } = this.#parts;
    const given = this.#argumentOf(sent, entry);
    const result = this.#transact('apply', sent, entry, () => options.apply(given));
    const written = this.#commitCommand(entry);
    this.#deliver(sent, result);
    return written;
  }

  /**
   * Applies the leading commands of `entries` in one transaction, and returns how many it has applied. The group ends
   * when the monotonic clock reaches `endMs`. The call is synchronous, so no reader sees uncommitted changes. If it
   * returns `refused`, the store is unchanged, and the entries must be applied one by one.
   */
  applyGroup(groups: CommandGroups, entries: readonly Entry[], endMs: number): number | 'refused' {
    const { options, client, snapshots } = this.#parts;
    const [first] = entries.length > 1 ? this.#leadingCommands(entries, () => true) : [];
    if (first === undefined) return 0;
    if (!groups.isAllowed()) return 'refused';
    const isDue = (): boolean => client.environment.clock.monotonicMs() >= endMs;
    let applied: (LoggedCommand & { readonly result: Result })[];
    try {
      applied = this.#transact('apply', first.sent, first.entry, () =>
        groups.apply(this.#leadingCommands(entries, isDue), ({ sent, entry }) => {
          const result = synchronous('apply', options.apply(this.#argumentOf(sent, entry)));
          return { sent, entry, result };
        }),
      );
      snapshots.policy.changed(first.entry);
      // A store with groups applies no backpressure.
      void this.#commitCommand((applied.at(-1) ?? first).entry);
    } catch (error) {
      if (error instanceof FailedCommand || isTransientFailure(error)) return 'refused';
      throw error;
    }
    for (const { sent, result } of applied) this.#deliver(sent, result);
    return applied.length;
  }

  *#leadingCommands(
    entries: readonly Entry[],
    isDue: () => boolean,
  ): Generator<LoggedCommand & { readonly end: number }, void> {
    for (const entry of entries) {
      const sent = this.#decode(entry);
      if (sent?.kind !== 'command' || this.#isForeign(entry)) return;
      yield { sent, entry, end: entry.end };
      if (isDue()) return;
    }
  }

  #argumentOf({ data, session }: Sent, entry: Entry): BuiltInCommand<State> {
    const { builtIn, store, logId } = this.#parts;
    const { offset } = entry;
    // Copy the bytes: `apply` may keep or modify them, and `data` shares its buffer with other entries.
    const command = builtIn?.borrowsCommands ? data : ownedCopy(data);
    const time = new Date(entry.time);
    const { version, term } = this;
    return builtIn === undefined
      ? { command, time, offset, version, store: store.state }
      : { command, time, offset, version, store: store.state, term, logId, session };
  }

  #commitCommand(entry: Entry): Promise<void> | undefined {
    const metadata = this.metadata;
    return this.#commit(entry, metadata.isUnused ? { ...metadata, isUnused: undefined } : metadata);
  }

  #deliver({ session, number }: Sent, result: Result): void {
    const { onResult } = this.#parts;
    if (startsWith(session, this.#parts.session)) onResult(number, result);
  }

  #upgrade(sent: Sent, entry: Entry): Promise<void> | undefined {
    const { options, store } = this.#parts;
    const version = this.version + 1;
    this.checkVersion(version);
    const migration = {
      version,
      offset: entry.offset,
      time: new Date(entry.time),
      store: store.state,
    };
    this.#transact('migrate', sent, entry, () => options.migrate?.(migration));
    return this.#commit(entry, { ...this.metadata, version });
  }

  /** Throws if the code of this replica is too old for the version. */
  checkVersion(version: number): void {
    const { name, version: supported = 1 } = this.#parts.options;
    if (version <= supported) return;
    const message =
      `machine ${name} was upgraded to version ${version}, but this replica supports version ` +
      `${supported}; deploy the newer application`;
    throw new LogLogError('FORMAT_UNKNOWN', message);
  }

  /** Only an error of the application's own function is deterministic; any other comes from the store. */
  #transact<Value>(name: string, sent: Sent, entry: Entry, change: () => Value): Value {
    const { options, store } = this.#parts;
    if (store instanceof KeyValueStore) store.checks = sent.checks ?? 'none';
    let failure: FailedCommand | undefined;
    try {
      return store.transact(() => {
        try {
          return synchronous(name, change());
        } catch (cause) {
          if (!isLocalFailure(cause)) failure = new FailedCommand(options.name, entry, cause);
          throw cause;
        }
      });
    } catch (error) {
      if (failure !== undefined && !isLocalFailure(error)) throw failure;
      // The store has rolled the command back.
      throw asStoreFailure(transientIfFull(error));
    }
  }

  #commit(entry: Entry, metadata: StateMetadata): Promise<void> | undefined {
    const { options, snapshots, comparison, watches } = this.#parts;
    comparison.changed();
    snapshots.policy.changed(entry);
    this.#flushSoon();
    try {
      const written = this.advance(entry.end, metadata);
      watches.committed();
      return written;
    } catch (error) {
      if (error instanceof CommitRejected)
        throw new FailedCommand(options.name, entry, error.cause);
      throw asStoreFailure(error);
    }
  }

  /** Records that every entry before `offset` is applied. Returns a promise if the store must catch up with writing. */
  advance(offset: number, given = this.metadata): Promise<void> | undefined {
    const { store, snapshots, provenance, barrier } = this.#parts;
    const { point, doubt } = provenance;
    const snapshot = snapshots.policy.last;
    // The metadata is replaced only if it has changed, which saves the stores a write.
    const isCurrent = given.point === point && given.snapshot === snapshot && given.doubt === doubt;
    const { lineage, version, isUnused } = given;
    const metadata = isCurrent ? given : { lineage, version, isUnused, snapshot, point, doubt };
    const written = store.advance(offset, metadata);
    this.metadata = metadata;
    barrier.advance(offset);
    return written;
  }
}

function synchronous<Value>(name: string, value: Value): Value {
  if (value instanceof Promise) throw new TypeError(`${name} must not be asynchronous`);
  return value;
}
