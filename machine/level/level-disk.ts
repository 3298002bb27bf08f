/**
 * Keys and values in LevelDB, written in atomic, synced batches. Large values are in files of their own.
 *
 * classic-level does not verify LevelDB's checksums, so every read is checked against checksum-index.ts. LevelDB also
 * drops corrupt blocks of its write-ahead log silently, and applies the batches after them. To detect that in a store
 * of an earlier release too, each batch adds a numbered marker and deletes the previous one: a lost batch leaves two.
 *
 * LevelDB cannot be written after a failed write. If the disk was full, the next write therefore opens it again, and
 * first repeats the failed batch, which the index and the value files already reflect. While LevelDB lacks the space to
 * open, level-reader.ts reads its files, and writes fail.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BatchOperation } from 'classic-level';
import { assert } from '../../proto/errors.js';
import { ChecksumIndex } from './checksum-index.js';
import { isDiskFull, StoreDamaged, StoreFailure } from '../failures.js';
import { LevelCompaction } from './level-compaction.js';
import type { LevelSnapshot, Source } from './level-source.js';
import { markerPrefix, openSource } from './level-source.js';
import type { Database } from './level-database.js';
import { destroyDatabase, explainedByDamage } from './level-database.js';
import {
  checksumOf,
  decodeHead,
  decodeRecord,
  encodeHead,
  encodeInline,
  encodeLocated,
  formats,
} from './level-records.js';
import { hasSpaceToOpen } from './level-space.js';
import { StoreDirectory } from './store-directory.js';
import type { Change, DiskSnapshot, StateDisk, StoredValue } from '../store/state-disk.js';
import type { StateMetadata } from '../store/state-store.js';
import { initialMetadata } from '../store/state-store.js';
import type { Pin } from './value-files.js';
import { ValueFiles } from './value-files.js';
import { verifyTables } from './level-tables.js';

/** Whose state it is, and how far it goes: a key that is before those of the state. */
const headKey = 'head';
const keyPrefix = 'k:';

/** Smaller values stay in LevelDB, which compresses them together. */
const fileValueBytesMin = 8 * 2 ** 10;

/** abstract-level spreads the options into each operation, which is three times faster if they have its fields. */
const batchOptions = {
  sync: true,
  type: 'put',
  key: '',
  value: undefined,
  keyEncoding: 'utf8',
  valueEncoding: 'buffer',
};

/** A store may vanish because its whole data directory is being emptied. By this time, the node has noticed that. */
const deletionMsUsual = 1000;

const reopenedDuringCopy = 'a full disk interrupted the snapshot';

type Operation = BatchOperation<Database, string, Buffer>;

interface Reader extends Pin {
  /** The checksums that keys had when the snapshot was taken, if they have changed since. */
  readonly before: Map<string, number | undefined>;
}

interface Batch {
  readonly operations: readonly Operation[];
  readonly applied: number;
  readonly metadata: StateMetadata;
}

export class LevelDisk implements StateDisk {
  applied = 0;
  metadata: StateMetadata = initialMetadata;
  damage: StoreDamaged | undefined;
  outage: StoreFailure | undefined;
  #directory: StoreDirectory;
  readonly #owner: string;
  #files: ValueFiles;
  readonly #readers = new Set<Reader>();
  /** Undefined if it is too damaged to be opened. */
  #source: Source | undefined;
  #compaction: LevelCompaction | undefined;
  #index = new ChecksumIndex();
  #lastBatch = 0;
  #allowsValueFiles = false;
  #hasValueFiles = false;
  /** Writes, and the housekeeping between them, run one at a time. Never rejects. */
  #last: Promise<unknown> = Promise.resolve();
  #isTidying = false;
  /** Why the database cannot be written, and the batch that it may lack. */
  #failure: { readonly error: unknown; readonly batch?: Batch } | undefined;
  #isClosed = false;

  /**
   * `owner` is the cluster and the machine. Throws WRONG_CLUSTER for the state of another. A damaged store opens empty,
   * with `damage` set, and keeps its files until `clear`.
   */
  static async open(directory: string, owner: string): Promise<LevelDisk> {
    const disk = new LevelDisk(await StoreDirectory.open(directory), owner);
    try {
      await disk.#load();
    } catch (error) {
      if (!(disk.#noted(error) instanceof StoreDamaged)) {
        await disk.close();
        throw error;
      }
      disk.#index = new ChecksumIndex();
    }
    return disk;
  }

  private constructor(directory: StoreDirectory, owner: string) {
    this.#directory = directory;
    this.#owner = owner;
    this.#files = new ValueFiles(join(directory.location, 'values'));
  }

  get bytes(): number {
    return this.#index.bytes;
  }

  allowValueFiles(): void {
    this.#allowsValueFiles = true;
  }

  keys(): Iterable<string> {
    return this.#index.keys.every(1);
  }

  read(key: string): StoredValue | undefined {
    return this.#read(key, this.#index.checksumOf(key));
  }

  snapshot(): DiskSnapshot {
    if (this.outage !== undefined) throw this.outage;
    const source = this.#open;
    const snapshot = source.database?.snapshot();
    const reader: Reader = { lastFile: this.#files.lastFile, from: '', before: new Map() };
    this.#readers.add(reader);
    this.#files.pins.add(reader);
    return {
      read: (key) => {
        if (source !== this.#source) throw new StoreFailure(reopenedDuringCopy, true);
        return this.#read(key, reader.before.get(key) ?? this.#index.checksumOf(key), snapshot);
      },
      passed(key) {
        reader.from = key;
        reader.before.delete(key);
      },
      close: () => {
        this.#readers.delete(reader);
        this.#files.pins.delete(reader);
        void snapshot?.close();
        this.#tidySoon();
      },
    };
  }

  async write(
    changes: readonly Change[],
    applied: number,
    metadata: StateMetadata = this.metadata,
  ): Promise<void> {
    await this.#exclusively(() => this.#write(changes, applied, metadata)).finally(() =>
      this.#tidySoon(),
    );
  }

  /** Deletes the files instead of the keys, which needs neither disk space nor an intact database. */
  clear(): Promise<void> {
    return this.#exclusively(async () => {
      const isWritable = this.damage === undefined && this.#failure === undefined;
      if (isWritable && this.applied === 0 && this.#index.keys.size === 0) return;
      // First the head, so that no half of a state counts as one. If that fails, the sum reveals the half.
      if (isWritable) await this.#write([], 0, initialMetadata).catch(() => {});
      try {
        await this.#replaceWithEmpty();
      } catch (error) {
        this.#failure = { error };
        throw error;
      }
    });
  }

  async #replaceWithEmpty(): Promise<void> {
    await this.#closeDatabase();
    await destroyDatabase(this.#directory.location);
    await this.#files.clear();
    if (!this.#directory.isInPlace) await this.#recreateDirectory();
    this.#index = new ChecksumIndex();
    this.#lastBatch = 0;
    this.#allowsValueFiles ||= this.#hasValueFiles;
    this.#hasValueFiles = false;
    this.applied = 0;
    this.metadata = initialMetadata;
    this.damage = this.outage = this.#failure = undefined;
    await this.#load();
  }

  /** A store whose directory was deleted is rebuilt at its path, unless that has other data by now. */
  async #recreateDirectory(): Promise<void> {
    const { name } = this.#directory;
    await sleep(deletionMsUsual);
    if ((await readdir(name).catch(() => [])).length > 0) throw this.#directory.replaced();
    const directory = await StoreDirectory.open(name);
    await this.#directory.close();
    this.#directory = directory;
    this.#files = new ValueFiles(join(directory.location, 'values'));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#last;
    await this.#files.close();
    await this.#closeDatabase();
    await this.#directory.close();
  }

  get #open(): Source {
    assert(this.#source !== undefined, 'a damaged store is cleared before it is used');
    return this.#source;
  }

  async #closeDatabase(): Promise<void> {
    await this.#compaction?.close();
    await this.#source?.database?.close();
  }

  async #load(): Promise<void> {
    await verifyTables(this.#directory.location);
    const source = await openSource(this.#directory);
    this.#source = source;
    try {
      await this.#readAll(source);
    } catch (error) {
      // Damage leads to a rebuild, which deletes the files. That verdict waits until LevelDB has read them.
      throw error instanceof StoreDamaged ? (source.shortage ?? error) : error;
    }
    this.#lastBatch = source.lastBatch;
    if (source.shortage !== undefined) this.#failure = { error: source.shortage };
    this.#compaction = source.database && this.#compactionOf(source.database);
    this.#tidySoon();
  }

  /** Reads the whole database, and verifies it against the sum in its head. */
  async #readAll(source: Source): Promise<void> {
    const bytes = source.get(headKey);
    const head = bytes && decodeHead(bytes, this.#owner, this.#directory.name);
    await this.#files.load();
    await this.#scan(source);
    if (this.#index.sum !== (head?.sum ?? this.#index.sum))
      throw new StoreDamaged('its content does not match its checksum');
    if (head === undefined && this.#index.keys.size > 0)
      throw new StoreDamaged('its head is missing');
    this.applied = head?.applied ?? 0;
    this.metadata = head?.metadata ?? initialMetadata;
    this.#hasValueFiles = head?.format === formats.valueFiles;
  }

  #compactionOf(database: Database): LevelCompaction {
    return new LevelCompaction({
      database,
      keyPrefix,
      keys: this.#index.keys,
      liveBytes: () => this.#index.bytes - this.#files.liveBytes,
      hasSnapshots: () => this.#readers.size > 0,
    });
  }

  /** Makes the database writable after a full disk. Throws any other failure again. */
  async #recover(error: unknown, batch: Batch | undefined): Promise<void> {
    if (!isDiskFull(error)) throw error;
    // Reads pause during an attempt.
    if (this.outage === undefined && !(await hasSpaceToOpen(this.#directory.name))) throw error;
    this.outage ??= new StoreFailure(error, true);
    await this.#closeDatabase();
    const source = await openSource(this.#directory);
    this.#source = source;
    this.#compaction = source.database && this.#compactionOf(source.database);
    // LevelDB has not locked the files meanwhile.
    const hasFailedBatch = batch !== undefined && source.lastBatch === this.#lastBatch + 1;
    if (source.lastBatch !== this.#lastBatch && !hasFailedBatch)
      throw new StoreDamaged('its files have changed while the disk was full');
    this.outage = undefined;
    if (source.shortage !== undefined) throw source.shortage;
    this.#lastBatch = source.lastBatch;
    this.#failure = undefined;
    if (batch !== undefined) await this.#commit(batch);
  }

  async #scan(source: Source): Promise<void> {
    for await (const entries of source.entries(keyPrefix)) {
      for (const [stored, bytes] of entries) {
        const key = stored.slice(keyPrefix.length);
        const record = decodeRecord(key, bytes);
        const { length } = 'bytes' in record ? record.bytes : record.location;
        this.#index.set(key, record.checksum, length);
        if ('location' in record && !this.#files.assign(key, record.location))
          throw new StoreDamaged('a file of values is missing or incomplete');
      }
    }
  }

  #read(
    key: string,
    checksum: number | undefined,
    snapshot?: LevelSnapshot,
  ): StoredValue | undefined {
    if (checksum === undefined) return undefined;
    if (this.outage !== undefined) throw this.outage;
    try {
      const stored = this.#open.get(keyPrefix + key, snapshot);
      const record = stored && decodeRecord(key, stored);
      const bytes =
        record && ('bytes' in record ? record.bytes : this.#files.read(record.location));
      if (record === undefined || bytes === undefined) throw new StoreDamaged('a value is missing');
      const found = 'bytes' in record ? record.checksum : checksumOf(key, record.isJson, bytes);
      if (found !== checksum) throw new StoreDamaged('a value does not match its checksum');
      return record.isJson ? bytes.toString() : bytes;
    } catch (error) {
      throw this.#noted(error);
    }
  }

  #noted(error: unknown): unknown {
    this.#directory.renameIn(error);
    const explained = explainedByDamage(error);
    if (explained instanceof StoreDamaged) this.damage ??= explained;
    return explained;
  }

  #exclusively(work: () => Promise<void>): Promise<void> {
    const done = this.#last
      .then(() => this.#directory.checkLocation())
      .then(work)
      .catch((error: unknown) => Promise.reject(this.#noted(error)));
    this.#last = done.catch(() => undefined);
    return done;
  }

  async #write(
    changes: readonly Change[],
    applied: number,
    metadata: StateMetadata,
  ): Promise<void> {
    // Housekeeping stops at damage, and no read may ever report what it has found.
    if (this.damage !== undefined) throw this.damage;
    if (this.#failure !== undefined) await this.#recover(this.#failure.error, this.#failure.batch);
    const usesFiles = (this.#allowsValueFiles || this.#hasValueFiles) && this.#files.hasCapacity;
    const values = changes.map(([key, value]) => {
      const bytes = typeof value === 'string' ? Buffer.from(value) : value;
      const isLarge = usesFiles && (bytes?.length ?? 0) >= fileValueBytesMin;
      return { key, bytes, isJson: typeof value === 'string', isLarge };
    });
    // Nothing else has changed if this fails.
    const large = values.flatMap(({ bytes, isLarge }) => (isLarge && bytes ? [bytes] : []));
    const locations = (await this.#files.append(large)).values();
    this.#hasValueFiles ||= large.length > 0;
    // Not a chained batch: its native memory is freed only by garbage collection, and V8 does not know its size.
    const operations = values.map(({ key, bytes, isJson, isLarge }) => {
      const location = isLarge ? locations.next().value : undefined;
      this.#files.assign(key, location);
      if (bytes === undefined) {
        this.#remember(key, this.#index.delete(key));
        return operation(keyPrefix + key, undefined);
      }
      const checksum = checksumOf(key, isJson, bytes);
      this.#remember(key, this.#index.set(key, checksum, bytes.length));
      const record = location
        ? encodeLocated(isJson, checksum, location)
        : encodeInline(isJson, bytes);
      return operation(keyPrefix + key, record);
    });
    await this.#commit({ operations, applied, metadata });
  }

  async #commit(batch: Batch): Promise<void> {
    const { applied, metadata } = batch;
    const plain = metadata.version > 1 ? formats.upgraded : formats.initial;
    const format = this.#hasValueFiles ? formats.valueFiles : plain;
    const head = { format, owner: this.#owner, applied, metadata, sum: this.#index.sum };
    const operations = batch.operations.concat(
      operation(headKey, encodeHead(head)),
      operation(markerPrefix + this.#lastBatch, undefined),
      operation(markerPrefix + (this.#lastBatch + 1), Buffer.alloc(0)),
    );
    const { database } = this.#open;
    assert(database !== undefined, 'a store has recovered before it is written');
    try {
      await database.batch(operations, batchOptions);
    } catch (error) {
      // The index is ahead of the database now, so no file may be deleted, and no head written.
      this.#failure = { error, batch };
      throw error;
    }
    this.#lastBatch += 1;
    this.applied = applied;
    this.metadata = metadata;
  }

  #remember(key: string, checksum: number | undefined): void {
    for (const { from, before } of this.#readers)
      if (key >= from && !before.has(key)) before.set(key, checksum);
  }

  #tidySoon(): void {
    if (this.#isClosed || this.damage !== undefined) return;
    this.#compaction?.review();
    if (this.#isTidying) return;
    this.#isTidying = true;
    // Whatever prevents it also fails a later write or read, which reports it.
    this.#exclusively(() => this.#tidy()).catch(() => undefined);
  }

  /** Deletes unused value files, and empties the sparsest one if there is much dead data. */
  async #tidy(): Promise<void> {
    this.#isTidying = false;
    if (this.#failure !== undefined || this.damage !== undefined) return;
    await this.#files.removeUnused();
    const keys = this.#isClosed ? [] : this.#files.keysToMove();
    if (keys.length === 0) return;
    const changes = keys.map((key) => [key, this.read(key)] as const);
    await this.#write(changes, this.applied, this.metadata);
    this.#tidySoon();
  }
}

function operation(key: string, value: Buffer | undefined): Operation {
  return value === undefined ? { type: 'del', key } : { type: 'put', key, value };
}
