/**
 * Keys and values in LevelDB, written in atomic, synced batches.
 *
 * LevelDB drops corrupt blocks of its write-ahead log silently, and applies the batches after them. To detect that,
 * each batch adds a numbered marker and deletes the previous one: a lost batch leaves two markers behind.
 */
import type { BatchOperation, ClassicLevel } from 'classic-level';
import { LogLogError } from '../proto/errors.js';
import type { DiskSnapshot, StateDisk, StoredValue } from './state-disk.js';
import type { StateMetadata } from './state-store.js';
import { initialMetadata } from './state-store.js';

/** Whose state it is, and how far it goes: a key that is before those of the state. */
const headKey = 'head';
const keyPrefix = 'k:';
const markerPrefix = 'batch:';
const markerRange = { gte: markerPrefix, lt: 'batch;' };

/** Formats of the head. Version 0.1.0 ignores the version of the state, so it must not open one that was upgraded. */
const formats = { initial: 1, upgraded: 2 } as const;

interface Head {
  readonly format: number;
  readonly owner: string;
  readonly applied: number;
  /** Absent if version 0.1.0 wrote the head. */
  readonly metadata?: StateMetadata;
}

/** LevelDB maps each open table into memory. These are its minimums: 64 tables of 1 MiB. */
const tableLimits = { maxOpenFiles: 74, maxFileSize: 2 ** 20 };

/** The first byte of a value. */
const kinds = { bytes: 0, json: 1 } as const;

type Database = ClassicLevel<string, Buffer>;

export class LevelDisk implements StateDisk {
  readonly #database: Database;
  readonly #owner: string;
  #lastBatch: number;
  applied: number;
  metadata: StateMetadata;

  /** `owner` is the cluster and the machine. Throws WRONG_CLUSTER for the state of another, and DATA_CORRUPT. */
  static async open(directory: string, owner: string): Promise<LevelDisk> {
    const database = await openDatabase(directory);
    try {
      const bytes = await database.get(headKey);
      const head =
        bytes === undefined
          ? { format: formats.initial, owner, applied: 0 }
          : checkedHead(bytes, owner, directory);
      return new LevelDisk(database, head, await checkedMarker(database));
    } catch (error) {
      await database.close();
      throw isCorruption(error) ? corrupt(directory, error) : error;
    }
  }

  private constructor(database: Database, head: Head, lastBatch: number) {
    this.#database = database;
    this.#owner = head.owner;
    this.#lastBatch = lastBatch;
    this.applied = head.applied;
    this.metadata = head.metadata ?? initialMetadata;
  }

  async *keys(): AsyncGenerator<readonly string[], void> {
    const keys = this.#database.keys({ gte: keyPrefix });
    try {
      for (;;) {
        const some = await keys.nextv(10_000);
        if (some.length === 0) return;
        yield some.map((key) => key.slice(keyPrefix.length));
      }
    } catch (error) {
      throw isCorruption(error) ? corrupt(this.#database.location, error) : error;
    } finally {
      await keys.close();
    }
  }

  snapshot(): DiskSnapshot {
    const snapshot = this.#database.snapshot();
    return { read: (key) => this.read(key, snapshot), close: () => void snapshot.close() };
  }

  read(key: string, snapshot?: ReturnType<Database['snapshot']>): StoredValue | undefined {
    // classic-level 3.0.0 truncates a string key if a multi-byte character crosses the end of its reused buffer.
    const bytes = this.#database.getSync<Buffer, Buffer>(Buffer.from(keyPrefix + key), {
      keyEncoding: 'buffer',
      snapshot,
    });
    if (bytes === undefined) return undefined;
    return bytes[0] === kinds.json ? bytes.toString('utf8', 1) : bytes.subarray(1);
  }

  async write(
    changes: readonly (readonly [key: string, value: StoredValue | undefined])[],
    applied: number,
    metadata: StateMetadata = this.metadata,
  ): Promise<void> {
    const format = metadata.version > 1 ? formats.upgraded : formats.initial;
    const head: Head = { format, owner: this.#owner, applied, metadata };
    // Not a chained batch: its native memory is freed only by garbage collection, and V8 does not know its size.
    const operations = changes.map(([key, value]) =>
      operation(keyPrefix + key, value === undefined ? undefined : bytesOf(value)),
    );
    operations.push(
      operation(headKey, Buffer.from(JSON.stringify(head))),
      operation(markerPrefix + this.#lastBatch, undefined),
      operation(markerPrefix + (this.#lastBatch + 1), Buffer.alloc(0)),
    );
    this.#lastBatch += 1;
    await this.#database.batch(operations, { sync: true });
    this.applied = applied;
    this.metadata = metadata;
  }

  async clear(): Promise<void> {
    // First the head, so that no half of a state counts as one.
    await this.write([], 0, initialMetadata);
    await this.#database.clear({ gte: keyPrefix });
    await flushWriteAheadLog(this.#database);
  }

  close(): Promise<void> {
    return this.#database.close();
  }
}

/** An optional dependency: state in memory does not need it. */
async function openDatabase(directory: string): Promise<Database> {
  const { ClassicLevel: Level } = await import('classic-level').catch((cause: unknown) => {
    const message =
      'a store on disk requires the package classic-level; install it, and exclude it from bundling ' +
      "(in Next.js, set serverExternalPackages: ['@loglog/loglog'])";
    throw new LogLogError('CONFIG_INVALID', message, { cause });
  });
  const database: Database = new Level(directory, {
    keyEncoding: 'utf8',
    valueEncoding: 'buffer',
    ...tableLimits,
  });
  try {
    await database.open();
  } catch (error) {
    const { cause } = error as Error;
    if (isCorruption(cause)) throw corrupt(directory, cause);
    const code = isLocked(cause) ? 'DIRECTORY_IN_USE' : 'DISK_FAILED';
    const remedy = isLocked(cause)
      ? ''
      : '; check its disk space and permissions, or move the directory away to rebuild it from the log';
    const message = `state in ${directory} cannot be opened: ${String(cause)}${remedy}`;
    throw new LogLogError(code, message, { cause });
  }
  return database;
}

/** The number of the last batch. */
async function checkedMarker(database: Database): Promise<number> {
  const [marker, another] = await database.keys({ ...markerRange, limit: 2 }).all();
  if (another !== undefined) throw corrupt(database.location, 'LevelDB has lost a write');
  if (marker !== undefined) return Number(marker.slice(markerPrefix.length));
  await database.put(`${markerPrefix}0`, Buffer.alloc(0));
  await flushWriteAheadLog(database);
  return 0;
}

/** Moves writes that no marker protects into a table file. Any compaction begins with that. */
function flushWriteAheadLog(database: Database): Promise<void> {
  return database.compactRange(markerRange.gte, markerRange.lt);
}

function corrupt(directory: string, cause: unknown): LogLogError {
  const message = `state in ${directory} is corrupt: ${String(cause)}; move the directory away to rebuild it from the log`;
  return new LogLogError('DATA_CORRUPT', message, { cause });
}

function isCorruption(error: unknown): boolean {
  return error instanceof SyntaxError || String(error).includes('Corruption');
}

function isLocked(cause: unknown): boolean {
  return cause instanceof Error && 'code' in cause && cause.code === 'LEVEL_LOCKED';
}

function checkedHead(bytes: Buffer, owner: string, directory: string): Head {
  const head = JSON.parse(bytes.toString()) as Head;
  if (head.format !== formats.initial && head.format !== formats.upgraded) {
    const message = `state in ${directory} has the unknown format ${head.format}; run a later version`;
    throw new LogLogError('FORMAT_UNKNOWN', message);
  }
  if (head.owner !== owner) {
    const message = `state in ${directory} belongs to ${head.owner}, and this is ${owner}; check the directory`;
    throw new LogLogError('WRONG_CLUSTER', message);
  }
  return head;
}

function operation(
  key: string,
  value: Buffer | undefined,
): BatchOperation<Database, string, Buffer> {
  return value === undefined ? { type: 'del', key } : { type: 'put', key, value };
}

function bytesOf(value: StoredValue): Buffer {
  const isText = typeof value === 'string';
  const kind = Buffer.of(isText ? kinds.json : kinds.bytes);
  return Buffer.concat([kind, isText ? Buffer.from(value) : value]);
}
