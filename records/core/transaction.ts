/**
 * The store as one command sees it. Each operation of the command is atomic: a journal undoes its writes if it throws.
 * A read runs the same operations without permission to write, which also tells whether one would change anything.
 */
import type { CachedValue } from '../../machine/store/decoded-values.js';
import { DecodedJson, encoded } from '../../machine/store/decoded-values.js';
import type { RawKeyValues } from '../../machine/store/key-values.js';
import { endOf, prefixes, rootKey, textHash } from './store-keys.js';
import { commandBytesMax, readBytesMax, readStepsMax, stepsMax } from './limits.js';
import { Refusal } from './refusal.js';
import { fourthVersion, thirdVersion } from './versions.js';

export interface Root {
  /** The term and time of the last command. */
  readonly term: number;
  readonly lastMs: number;
  /** The sum of the gaps between the last command of a term and the first of the next. */
  readonly outagesMs: number;
  /** The last number that a queue, an event, and a lock request or the version of a key received. None is reused. */
  readonly queue: number;
  readonly event: number;
  readonly fence: number;
  /** The term in which `fence` was issued; from version 3 on. */
  readonly fenceTerm?: number;
  /** From version 4 on: the steady time of the last command, and its `wallMs` or 0. */
  readonly steadyMs?: number;
  readonly wallMs?: number;
}

/** What the replica that has submitted a command, or that reads, knows about time. */
export interface ReplicaTimes {
  /** For the first command of a term: holders were unable to renew for at most this long since the last command. */
  readonly outageMsMax?: number | undefined;
  /** A lower bound of steady time. */
  readonly steadyMs?: number | undefined;
  /** The replica's wall clock, which no operation uses; see service/steady-time.ts. */
  readonly wallMs?: number | undefined;
}

const emptyRoot: Root = { term: 0, lastMs: 0, outagesMs: 0, queue: 0, event: 0, fence: 0 };

/** Fences follow the time in microseconds, so that they also increase across the restore of an older backup. */
const fencesPerMs = 1000;

/** Enough to make a repetition improbable. The time catches up with it in 17 s. */
const skippedFencesMax = 2 ** 24;

const needsWrite = new Refusal('needsWrite');

export function rootIn(store: RawKeyValues): Root | undefined {
  return store.shared<Root>(rootKey)?.value;
}

export function steadyTimeOf({ lastMs, steadyMs = lastMs }: Root): number {
  return steadyMs;
}

export class Transaction {
  /** The time of the log. */
  readonly timeMs: number;
  /**
   * The clock of TTLs. It is at least the time of the log, and never decreases. From version 4 on, it also advances while
   * that time stands still because a clock was set back.
   */
  readonly steadyMs: number;
  /** The version of the machine; see versions.ts. */
  readonly version: number;
  root: Root;
  /** The session and sequence number of the command. Sessions are random, so a lost history has other ones. */
  batch = '';
  /** Set for a read while the log cannot be written: keys then expire by its estimate of the time. */
  trustsEstimate = false;
  /** Queues and locks whose waiting readers must look again. */
  readonly topics = new Set<string>();
  /** The keys of applications that may have changed, for their watchers. */
  readonly changedKeys: string[] = [];
  /** Work that the operations of a command share, by a key of their choice. It runs after the last operation. */
  readonly deferred = new Map<string, { run(): void }>();
  readonly isRead: boolean;
  readonly #store: RawKeyValues;
  #journal: [key: string, before: CachedValue | undefined][] = [];
  #steps: number;
  #bytes: number;

  /** A read has no term, and an estimate of the time. */
  constructor(
    store: RawKeyValues,
    timeMs: number,
    version: number,
    term?: number,
    { outageMsMax = Infinity, steadyMs = 0, wallMs = 0 }: ReplicaTimes = {},
  ) {
    const last = rootIn(store) ?? emptyRoot;
    this.#store = store;
    this.version = version;
    this.isRead = term === undefined;
    this.#steps = this.isRead ? readStepsMax : stepsMax;
    this.#bytes = this.isRead ? readBytesMax : commandBytesMax;
    this.timeMs = Math.max(timeMs, last.lastMs);
    const outageMs = term === last.term || last === emptyRoot ? 0 : this.timeMs - last.lastMs;
    const outagesMs = last.outagesMs + Math.min(outageMs, outageMsMax);
    this.root = term === undefined ? last : { ...last, term, lastMs: this.timeMs, outagesMs };
    this.steadyMs = this.timeMs;
    if (version < fourthVersion) return;
    this.steadyMs = Math.max(this.timeMs, steadyTimeOf(last), steadyMs);
    if (!this.isRead) this.root = { ...this.root, steadyMs: this.steadyMs, wallMs };
  }

  /** The clock of leases, which stops while there is no leader. */
  get leaseTimeMs(): number {
    return this.timeMs - this.root.outagesMs;
  }

  get keyCount(): number {
    return this.#store.size;
  }

  /** Whether a loop should leave the rest of its work to another command. */
  get isSpent(): boolean {
    return this.#steps <= 0 || this.#bytes <= 0;
  }

  /** Counts one step. `bytes` must follow from the state, and not from the form that a value has in memory. */
  spend(bytes = 0): void {
    this.#steps -= 1;
    this.#bytes -= bytes;
  }

  /** A number that is greater than all earlier ones. */
  nextFence(): number {
    const { root } = this;
    const timeFence = this.timeMs * fencesPerMs;
    const fence = Math.max(this.root.fence + 1, timeFence);
    if (this.version < thirdVersion) return (this.root = { ...root, fence }).fence;
    // A new term may follow a restore, and the time has not moved past the numbers that the backup lacks.
    const mayRepeat = root.fenceTerm !== root.term && fence > timeFence;
    const skipped = mayRepeat ? textHash(this.batch) % skippedFencesMax : 0;
    this.root = { ...root, fence: fence + skipped, fenceTerm: root.term };
    return this.root.fence;
  }

  atomically<Result>(operation: () => Result): Result {
    const { root } = this;
    this.#journal = [];
    try {
      return operation();
    } catch (error) {
      for (const [key, before] of this.#journal.reverse()) this.#store.swap(key, before);
      this.root = root;
      throw error;
    }
  }

  /** The caller must not modify it. */
  record<Kind extends object>(key: string): Readonly<Kind> | undefined {
    return this.#store.shared<Kind>(key)?.value;
  }

  text(key: string): string | undefined {
    const value = this.#store.cached(key);
    return value === undefined ? undefined : String(encoded(value));
  }

  /** The record must not change after this operation. Its fields must have the same order on every replica. */
  putRecord(key: string, record: object, estimatedBytes = 100): void {
    this.#write(key, new DecodedJson(record, estimatedBytes));
  }

  putText(key: string, json: string): void {
    this.#write(key, json);
  }

  delete(key: string): void {
    this.#write(key, undefined);
  }

  /** Deletes a key as one step, and returns the length of its value. */
  discard(key: string): number {
    const before = this.#write(key, undefined);
    const length = before === undefined ? 0 : encoded(before).length;
    this.spend(length);
    return length;
  }

  /** The first key with the prefix, or the first after the key `after`. */
  nextKey(prefix: string, after?: string): string | undefined {
    const key = this.#store.index.next(after === undefined ? prefix : `${after}\0`);
    return key?.startsWith(prefix) ? key : undefined;
  }

  /** The last key with the prefix, or the last before the key `before`. */
  previousKey(prefix: string, before = endOf(prefix)): string | undefined {
    const key = this.#store.index.previous(before);
    return key?.startsWith(prefix) ? key : undefined;
  }

  /** The key at a zero-based position among those with the prefix. */
  keyAt(prefix: string, position: number): string | undefined {
    const [key] = this.#store.index.slice(prefix, position, 1);
    return key?.startsWith(prefix) ? key : undefined;
  }

  /** The keys with the prefix, or those of them that precede `before`. */
  count(prefix: string, before = endOf(prefix)): number {
    return this.#store.index.count(prefix, before);
  }

  checkWritable(): void {
    if (this.isRead) throw needsWrite;
  }

  #write(key: string, value: CachedValue | undefined): CachedValue | undefined {
    this.checkWritable();
    const before = this.#store.swap(key, value);
    this.#journal.push([key, before]);
    if (key[0] === prefixes.key) this.changedKeys.push(key);
    return before;
  }
}
