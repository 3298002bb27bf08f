/**
 * The state of a machine as keys and values. All keys are in memory, in order. Without a directory, the values are as
 * well. With one, they are on the disk, and in memory while they are new or in use.
 */
import { createHash } from 'node:crypto';
import { assert, LogLogError } from '../../proto/errors.js';
import type { CachedValue } from './decoded-values.js';
import { DecodedJson, encoded } from './decoded-values.js';
import type { StoreFailure } from '../failures.js';
import { asStoreFailure, isTransientFailure, StoreDamaged, transientIfFull } from '../failures.js';
import type { DiskSnapshot, StateDisk, StoredValue } from './state-disk.js';
import type { KeyRange } from './sorted-keys.js';
import { lesser, SortedKeys } from './sorted-keys.js';
import { StateCopy } from './state-copy.js';
import { decodeRecords } from './state-records.js';
import type { StateMetadata, StateStore } from './state-store.js';
import { initialMetadata } from './state-store.js';
import type { Value } from './store-values.js';
import { canonicalKey, checkedKey, storedOf, valueOf } from './store-values.js';
import { costOf, ValueCache } from './value-cache.js';
import { storeRecords } from '../../proto/buffer-owners.js';

export type { Value };

export interface Entries extends KeyRange {
  /** Only keys that begin like this. */
  readonly prefix?: string | undefined;
  /** From the last key to the first. */
  readonly reverse?: boolean | undefined;
  readonly limit?: number | undefined;
}

/** What `apply` can do with the state. Only `apply` can change it. */
export interface KeyValues {
  /** Undefined if there is no such key. A value of JSON has the type that it was set with. */
  get<Kind extends Value = Value>(key: string): Kind | undefined;
  has(key: string): boolean;
  /** How many keys there are. */
  readonly size: number;
  set(key: string, value: Value): void;
  delete(key: string): void;
  /** In the order of the keys, which is that of JavaScript's `<`. The loop may change the store. */
  entries<Kind extends Value = Value>(range?: Entries): IterableIterator<[string, Kind]>;
}

/** Access without copies and key checks, for the state machines of this package. Keys must be well-formed text. */
export interface RawKeyValues extends KeyValues {
  firstKey(prefix: string): string | undefined;
  keyBefore(key: string): string | undefined;
  /** The stored bytes themselves. The caller must not modify them. */
  borrow(key: string): Buffer | undefined;
  /** The value in the form that it has in memory. */
  cached(key: string): CachedValue | undefined;
  /** A JSON object that is parsed once and then shared. The caller must not modify it. */
  shared<Kind extends object>(key: string): DecodedJson<Kind> | undefined;
  /** Stores the value itself. The caller must not modify it afterwards. */
  adopt(key: string, value: CachedValue): void;
  /** Like `adopt`, but returns the previous value. Undefined deletes the key. */
  swap(key: string, value: CachedValue | undefined): CachedValue | undefined;
  /** The keys, without their values. */
  readonly index: Pick<SortedKeys, 'next' | 'previous' | 'count' | 'slice'>;
}

export function rawOf(store: KeyValues): RawKeyValues {
  assert('adopt' in store, 'the store offers raw access');
  return store as RawKeyValues;
}

/** Written and not read for long, beyond this: the next read comes from the disk. */
const cacheBytesMax = 32 * 2 ** 20;

/**
 * After a command that has added this much, batches are a quarter of their usual size. Bulk data is rarely overwritten,
 * so it gains nothing from waiting, and LevelDB keeps several copies of each batch in memory.
 */
const bulkBytesMin = 256 * 2 ** 10;

/**
 * On a full disk, changes wait in memory: two batches of up to twice their size, and this much more. It covers what the
 * log can still accept in its preallocated space, so that a restart can apply every command.
 */
const shortageBytesMax = 16 * 2 ** 20;

/** A batch is prepared synchronously, and deletions are so small that its size alone would allow tens of thousands. */
const batchDeletionsMax = 4096;

/**
 * The largest binary value that is kept on the JavaScript heap. Without a disk, no cache bounds their total, so a value
 * may take no more of the heap than the objects of a buffer would.
 */
const heapValueBytesMax = { cached: 4096, resident: 128 } as const;

export class KeyValueStore implements StateStore<KeyValues>, RawKeyValues {
  readonly state: KeyValues = this;
  applied: number;
  metadata: StateMetadata;
  readonly #disk: StateDisk | null;
  #keys: SortedKeys;
  /** Has at least the values that are not on disk. */
  readonly #values: ValueCache<CachedValue>;
  /** Changed since the last write began. */
  #dirty = new Set<string>();
  /** Dirty keys that the disk does not have. One that is deleted again needs no write. */
  readonly #added = new Set<string>();
  #dirtyBytes = 0;
  /** Deletions from the disk since the last write began. */
  #deletions = 0;
  /** So much is written at a time, and twice as much makes the machine wait for the disk. */
  readonly #dirtyBytesMax: number;
  /** How much the last transaction has enlarged the state. Extending many values a little is not bulk data. */
  #growthBytes = 0;
  /** How much the changes that the disk does not have yet enlarge the state. */
  #unwrittenBytes = 0;
  /** Being written. */
  #leaving: ReadonlySet<string> = new Set();
  #writing: Promise<void> | null = null;
  /** A read or write has failed: nothing may be applied or written after it. */
  #failure: LogLogError | null = null;
  /** The last write has found the disk full, so its changes are dirty again. */
  #shortage: StoreFailure | undefined;
  /** Values before the change that is being made; null while there is none. */
  #undo: Map<string, CachedValue | undefined> | null = null;
  #lastUndo: ReadonlyMap<string, unknown> = new Map();
  /** At most a snapshot and a digest. */
  readonly #copies = new Set<StateCopy>();
  #onDamage: (reason: LogLogError) => void = () => {};
  /** Set from the discovery of damage until the store is rebuilt. Reading it would miss keys meanwhile. */
  #damage: StoreDamaged | undefined;

  static async open(disk: StateDisk | null, cacheBytes = cacheBytesMax): Promise<KeyValueStore> {
    const keys = new SortedKeys();
    for (const key of disk?.keys() ?? []) keys.add(key);
    return new KeyValueStore(disk, keys, cacheBytes);
  }

  private constructor(disk: StateDisk | null, keys: SortedKeys, cacheBytes: number) {
    this.#dirtyBytesMax = cacheBytes / 8;
    this.#disk = disk;
    this.#keys = keys;
    this.#values = new ValueCache(
      disk === null ? Infinity : cacheBytes,
      (key) => this.#dirty.has(key) || this.#leaving.has(key),
    );
    this.applied = disk?.applied ?? 0;
    this.metadata = disk?.metadata ?? initialMetadata;
    if (disk?.damage !== undefined) this.#fail(disk.damage);
  }

  get bytes(): number {
    return this.#disk?.bytes ?? this.#values.bytes;
  }

  /** The growth that `bytes` will show when the changes so far have been written. */
  get unwrittenBytes(): number {
    return Math.max(0, this.#unwrittenBytes);
  }

  /**
   * Set while a full disk keeps commands from being applied. Before that, their changes wait in memory, so that
   * deletions take effect and reads are current.
   */
  get blockedBy(): StoreFailure | undefined {
    if (this.#shortage === undefined) return undefined;
    const isBlocked =
      this.#disk?.outage !== undefined ||
      this.#dirtyBytes >= 4 * this.#dirtyBytesMax + shortageBytesMax;
    return isBlocked ? this.#shortage : undefined;
  }

  onDamage(listener: (reason: LogLogError) => void): void {
    this.#onDamage = listener;
    if (this.#damage !== undefined) listener(this.#damage);
  }

  allowValueFiles(): void {
    this.#disk?.allowValueFiles?.();
  }

  get size(): number {
    this.#checkIntact();
    return this.#keys.size;
  }

  has(key: string): boolean {
    this.#checkIntact();
    const canonical = canonicalKey(key);
    return canonical !== undefined && this.#keys.has(canonical);
  }

  get<Kind extends Value = Value>(key: string): Kind | undefined {
    const canonical = canonicalKey(key);
    const stored = canonical === undefined ? undefined : this.#stored(canonical);
    try {
      return stored === undefined ? undefined : (valueOf(stored) as Kind);
    } catch (cause) {
      // Only valid JSON was written.
      throw cause instanceof SyntaxError
        ? this.#fail(new StoreDamaged('a value is not valid JSON'))
        : cause;
    }
  }

  set(key: string, value: Value): void {
    const canonical = checkedKey(key);
    const bytesMax = this.#disk === null ? heapValueBytesMax.resident : heapValueBytesMax.cached;
    this.#change(canonical, storedOf(canonical, value, bytesMax));
  }

  delete(key: string): void {
    if (this.has(key)) this.#change(checkedKey(key), undefined);
  }

  *entries<Kind extends Value = Value>(range: Entries = {}): IterableIterator<[string, Kind]> {
    const { reverse = false, limit = Infinity } = range;
    this.#checkIntact();
    const prefix = checkedKey(range.prefix ?? '');
    const first = checkedKey(range.from ?? '');
    const from = first > prefix ? first : prefix;
    const to = lesser(endOf(prefix), range.to === undefined ? undefined : checkedKey(range.to));
    const isInside = (key: string) => key >= from && (to === undefined || key < to);
    let key = reverse ? this.#keys.previous(to) : this.#keys.next(from);
    for (let count = 0; count < limit && key !== undefined && isInside(key); count += 1) {
      const value = this.get<Kind>(key);
      if (value !== undefined) yield [key, value];
      key = reverse ? this.#keys.previous(key) : this.#keys.next(`${key}\0`);
    }
  }

  firstKey(prefix: string): string | undefined {
    const key = this.#keys.next(prefix);
    return key?.startsWith(prefix) ? key : undefined;
  }

  keyBefore(key: string): string | undefined {
    return this.#keys.previous(key);
  }

  borrow(key: string): Buffer | undefined {
    const value = this.#stored(key);
    const stored = value === undefined || value instanceof DecodedJson ? undefined : encoded(value);
    return typeof stored === 'string' ? undefined : stored;
  }

  cached(key: string): CachedValue | undefined {
    return this.#stored(key);
  }

  shared<Kind extends object>(key: string): DecodedJson<Kind> | undefined {
    const stored = this.#stored(key);
    if (stored === undefined || stored instanceof DecodedJson)
      return stored as DecodedJson<Kind> | undefined;
    const decoded = new DecodedJson(this.get<Kind>(key) as Kind, stored.length);
    this.#values.set(key, decoded);
    return decoded;
  }

  adopt(key: string, value: CachedValue): void {
    this.#change(key, value);
  }

  swap(key: string, value: CachedValue | undefined): CachedValue | undefined {
    return this.#change(key, value);
  }

  get index(): SortedKeys {
    this.#checkIntact();
    return this.#keys;
  }

  transact<Result>(change: () => Result): Result {
    // An outage cannot begin during the change, so no read in it fails for lack of space.
    const obstacle = this.#disk?.outage ?? this.blockedBy;
    if (obstacle !== undefined) throw obstacle;
    const undo = new Map<string, CachedValue | undefined>();
    this.#undo = undo;
    this.#growthBytes = 0;
    try {
      const result = change();
      // `apply` may have caught the error of a read, and taken a path that other replicas do not take.
      if (this.#failure !== null) throw this.#failure;
      this.#lastUndo = undo;
      return result;
    } catch (error) {
      if (this.#damage === undefined) for (const [key, before] of undo) this.#put(key, before);
      throw this.#failure ?? error;
    } finally {
      this.#undo = null;
    }
  }

  /** The keys that the last successful transaction set or deleted. */
  changedKeys(): Iterable<string> {
    return this.#lastUndo.keys();
  }

  advance(offset: number, metadata = this.metadata): Promise<void> | undefined {
    if (this.#failure !== null) throw this.#failure;
    this.applied = offset;
    this.metadata = metadata;
    const batchBytes =
      this.#growthBytes >= bulkBytesMin ? this.#dirtyBytesMax / 4 : this.#dirtyBytesMax;
    const batches = Math.max(this.#dirtyBytes / batchBytes, this.#deletions / batchDeletionsMax);
    if (this.#disk === null || batches < 1) return undefined;
    // While the disk is full, only `flush` tries it.
    if (this.#shortage !== undefined && this.#writing === null) return undefined;
    const isLate = this.#writing !== null;
    const written = this.#write();
    written.catch(() => undefined); // the next call throws it
    return isLate && batches >= 2 ? written : undefined;
  }

  copy(): Generator<Buffer, void> {
    this.#checkIntact();
    const copy = new StateCopy({
      keys: this.#keys,
      snapshot: this.#disk?.snapshot(),
      unwritten: new Set([...this.#dirty, ...this.#leaving]),
      current: (key) => this.#stored(key),
      peek: (key) => this.#values.peek(key),
      read: (key, snapshot) => this.#read(key, snapshot),
    });
    this.#copies.add(copy);
    return this.#recordsOf(copy);
  }

  /** Like `copy`, but each record is freed when the next one is requested. */
  *lendRecords(): Generator<Buffer, void> {
    for (const record of this.copy()) {
      yield record;
      storeRecords.release(record);
    }
  }

  *digest(): Generator<void, string> {
    const hash = createHash('sha256');
    for (const record of this.lendRecords()) {
      hash.update(record);
      yield;
    }
    return hash.digest('hex');
  }

  *#recordsOf(copy: StateCopy): Generator<Buffer, void> {
    try {
      for (;;) {
        this.#checkIntact();
        if (!this.#copies.has(copy))
          throw new LogLogError('CANCELLED', 'the state was replaced while it was being copied');
        const record = copy.nextRecord();
        if (record === undefined) return;
        yield record;
      }
    } finally {
      if (this.#copies.delete(copy)) copy.close();
    }
  }

  async restore(
    pieces: AsyncIterable<Buffer>,
    applied: number,
    metadata = initialMetadata,
  ): Promise<void> {
    // Before the first await: neither a reader nor a pending flush may combine the old keys with the cleared disk.
    this.applied = 0;
    this.#keys = new SortedKeys();
    this.#values.clear();
    this.#forgetChanges();
    for (const copy of this.#copies) copy.close();
    this.#copies.clear();
    await this.#writing?.catch(() => undefined);
    // A write that has failed meanwhile has made its keys dirty again.
    this.#forgetChanges();
    this.#leaving = new Set();
    if (this.#failure === this.#damage) this.#failure = null;
    await this.#disk?.clear().catch((error: unknown) => Promise.reject(transientIfFull(error)));
    for await (const [key, value] of decodeRecords(pieces)) {
      this.#put(key, value);
      // Not yet as the state of any offset: a restart in the middle begins again.
      if (this.#dirtyBytes >= this.#dirtyBytesMax) await this.#write();
    }
    this.applied = applied;
    this.metadata = metadata;
    try {
      await this.flush();
    } catch (error) {
      this.applied = 0;
      throw error;
    }
    this.#damage = undefined;
  }

  #forgetChanges(): void {
    this.#dirty.clear();
    this.#added.clear();
    this.#dirtyBytes = this.#deletions = this.#unwrittenBytes = 0;
    this.#shortage = undefined;
  }

  async flush(): Promise<void> {
    await this.#writing;
    const disk = this.#disk;
    if (disk === null || this.applied === 0) return;
    const isBehind = this.applied > disk.applied || this.metadata !== disk.metadata;
    if (isBehind || this.#shortage !== undefined) await this.#write();
  }

  async close(): Promise<void> {
    try {
      if (this.#damage === undefined) await this.flush();
    } catch (error) {
      // With an older offset, a restart only reads more of the log.
      if (!isTransientFailure(error)) throw error;
    } finally {
      await this.#disk?.close();
    }
  }

  #change(key: string, value: CachedValue | undefined): CachedValue | undefined {
    if (this.#undo === null) {
      throw new LogLogError(
        'INVALID_ARGUMENT',
        'only apply can change the store; submit a command',
      );
    }
    const before = this.#stored(key);
    if (!this.#undo.has(key)) this.#undo.set(key, before);
    this.#put(key, value);
    return before;
  }

  #put(key: string, value: CachedValue | undefined): void {
    for (const copy of this.#copies) copy.preserve(key);
    // First, so that the cache cannot evict the new value.
    const wasDirty = this.#dirty.has(key);
    if (!wasDirty && this.#disk !== null) this.#dirty.add(key);
    const before = this.#values.set(key, value);
    const { size } = this.#keys;
    if (value === undefined) this.#keys.delete(key);
    else if (before === undefined) this.#keys.add(key);
    if (this.#disk === null) return;
    const grownBytes = costOf(value) - costOf(before);
    this.#growthBytes += grownBytes;
    this.#unwrittenBytes += grownBytes;
    if (wasDirty) this.#dirtyBytes -= costOf(before);
    else if (this.#keys.size > size) this.#added.add(key);
    if (value === undefined && this.#added.delete(key)) return void this.#dirty.delete(key);
    this.#dirtyBytes += costOf(value);
    if (value === undefined) this.#deletions += 1;
  }

  #stored(key: string): CachedValue | undefined {
    this.#checkIntact();
    const cached = this.#values.get(key);
    if (cached !== undefined || this.#disk === null || !this.#keys.has(key)) return cached;
    const stored = this.#read(key);
    this.#values.set(key, stored);
    return stored;
  }

  /** The value of an existing key that is not cached. */
  #read(key: string, snapshot?: DiskSnapshot): StoredValue {
    let stored: StoredValue | undefined;
    try {
      stored = (snapshot ?? this.#disk)?.read(key);
    } catch (cause) {
      throw isTransientFailure(cause) ? cause : this.#fail(cause);
    }
    if (stored === undefined) throw this.#fail(new StoreDamaged('a value is missing'));
    return stored;
  }

  #checkIntact(): void {
    if (this.#damage !== undefined) throw this.#damage;
  }

  #fail(cause: unknown): LogLogError {
    if (this.#failure !== null) return this.#failure;
    const failure = asStoreFailure(cause);
    this.#failure = failure;
    if (failure instanceof StoreDamaged) {
      this.#damage = failure;
      this.#onDamage(failure);
    }
    return failure;
  }

  /** One write at a time; what changes meanwhile is for the next. */
  #write(): Promise<void> {
    this.#writing ??= this.#writeDirty().finally(() => (this.#writing = null));
    return this.#writing;
  }

  async #writeDirty(): Promise<void> {
    // A later write would record an offset whose changes the failed one has lost.
    if (this.#failure !== null) throw this.#failure;
    const changes = [...this.#dirty].map((key) => {
      const value = this.#values.peek(key);
      return [key, value === undefined ? undefined : encoded(value)] as const;
    });
    this.#leaving = this.#dirty;
    this.#dirty = new Set();
    this.#added.clear();
    this.#dirtyBytes = this.#deletions = 0;
    const leavingBytes = this.#unwrittenBytes;
    try {
      await this.#disk?.write(changes, this.applied, this.metadata);
    } catch (cause) {
      const failure = transientIfFull(cause);
      if (!isTransientFailure(failure)) throw this.#fail(cause);
      this.#takeBack();
      throw (this.#shortage = failure);
    }
    this.#leaving = new Set();
    this.#unwrittenBytes -= leavingBytes;
    this.#shortage = undefined;
  }

  /** Makes the keys of a failed write dirty again. The disk may have any of them. */
  #takeBack(): void {
    for (const key of this.#leaving) {
      this.#added.delete(key);
      if (!this.#dirty.has(key)) this.#dirtyBytes += costOf(this.#values.peek(key));
      this.#dirty.add(key);
    }
    this.#leaving = new Set();
  }
}

/** The least string after all that begin with the prefix; undefined if there is none. */
function endOf(prefix: string): string | undefined {
  for (let last = prefix.length - 1; last >= 0; last -= 1) {
    const unit = prefix.charCodeAt(last);
    if (unit < 0xffff) return prefix.slice(0, last) + String.fromCharCode(unit + 1);
  }
  return undefined;
}
