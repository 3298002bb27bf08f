/**
 * Page checksums for a SQLite database, which has none of its own. In WAL mode, only a checkpoint changes the database
 * file, and it copies frames that do have checksums. The store therefore runs the checkpoints itself: it verifies the
 * pages that are about to be overwritten, and records the checksums of the frames that replace them. A damaged page
 * thus stays detectable even if a command has read it and written it back.
 *
 * A page is intact if it has its recorded checksum or that of one of its frames, because a checkpoint may be partial. A
 * checkpoint by someone else makes the record useless; it is then dropped, and computed from the file when next needed.
 */
import { closeSync, existsSync, fstatSync, openSync, readSync, rmSync, statSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import type { ChecksumRecord, WalPosition } from './sqlite-checksum-file.js';
import { checksumPathOf, readChecksums, writeChecksums } from './sqlite-checksum-file.js';
import type { SqliteDatabase } from './sqlite-database.js';
import type { Wal } from './sqlite-wal.js';
import { readWal, walGenerationOf } from './sqlite-wal.js';

/** A larger WAL is checkpointed, and SQLite truncates the file to this size when it restarts it. */
const walBytesMax = 4 * 2 ** 20;

/** SQLite locks the page at this offset instead of using it. Windows refuses to read it. */
const lockOffset = 2 ** 30;

/**
 * Closing any descriptor of a file drops the process's POSIX locks on it. These are the descriptors of databases that
 * another connection was still using when their store closed, by path.
 */
const lingering = new Map<string, number>();

export class PageChecksums {
  /** Whether the checksum file showed that the database is this machine's. */
  readonly isOwned: boolean;
  readonly #path: string;
  readonly #walPath: string;
  readonly #owner: string;
  #record: ChecksumRecord | undefined;
  /** False while the checksum file is missing because it could not be written. */
  #isSaved = true;
  #file: number | undefined;
  /** Doubles while a reader prevents checkpoints, so that the WAL is not read again for each command. */
  #checkpointAtBytes = walBytesMax;

  /** Changes no file. */
  constructor(path: string, owner: string) {
    this.#path = path;
    this.#walPath = `${path}-wal`;
    this.#owner = owner;
    const record = existsSync(path) ? readChecksums(path, owner) : undefined;
    this.isOwned = record !== undefined;
    if (record !== undefined && follows(walGenerationOf(this.#walPath), record.position))
      this.#record = record;
  }

  get canVerify(): boolean {
    return this.#record !== undefined;
  }

  /** Takes over the checkpoints of a connection. Without usable checksums, the file is accepted as it is. */
  attach(database: SqliteDatabase): string | undefined {
    database.exec(`PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = ${walBytesMax}`);
    this.recompute(database);
    return this.checkpoint(database);
  }

  /** Reads the whole database, and describes the first damage. */
  verify(): string | undefined {
    const wal = this.#readWal();
    const pages = Array.from(this.#record?.sums ?? [], (_sum, index) => index + 1);
    return this.#damageIn(pages, wal);
  }

  /** Called after each commit. Describes any damage. */
  committed(database: SqliteDatabase): string | undefined {
    if (this.#record?.position.isCheckpointed === true) {
      const generation = walGenerationOf(this.#walPath);
      // Without a WAL, the application has changed the journal mode.
      if (generation === undefined) this.discard();
      else this.#advanceTo(generation);
    }
    const walBytes = statSync(this.#walPath, { throwIfNoEntry: false })?.size ?? 0;
    if (walBytes <= walBytesMax) this.#checkpointAtBytes = walBytesMax;
    if (walBytes <= this.#checkpointAtBytes) return undefined;
    this.#checkpointAtBytes = 2 * walBytes;
    return this.checkpoint(database);
  }

  /** Describes any damage in the WAL and in the pages that it replaces. */
  checkpoint(database: SqliteDatabase): string | undefined {
    const wal = this.#readWal();
    if (wal === undefined) return undefined;
    const pages = [...wal.versions.keys()].filter((page) => page <= wal.pageCount);
    const damage = this.#damageIn(pages, wal);
    if (damage !== undefined) return damage;
    const { log, checkpointed } = runCheckpoint(database);
    if (log > wal.frames) return `its WAL is damaged after frame ${wal.frames}`;
    const record = this.#record;
    if (record === undefined || checkpointed !== wal.frames || wal.frames === 0) return undefined;
    record.sums.length = wal.pageCount;
    for (const page of pages) record.sums[page - 1] = wal.versions.get(page)?.at(-1) ?? 0;
    record.position = { generation: wal.generation, frames: wal.frames, isCheckpointed: true };
    this.#save(pages);
    return undefined;
  }

  /** Computes the checksums from the file, if they were dropped. */
  recompute(database: SqliteDatabase): void {
    if (this.#record !== undefined) return;
    this.discard();
    const { page_size: pageBytes } = database.prepare('PRAGMA page_size').get() as {
      page_size: number;
    };
    const page = Buffer.alloc(pageBytes);
    const length = Math.floor(fstatSync(this.#descriptor).size / pageBytes);
    const sums = Array.from({ length }, (_, index) => this.#checksumOf(index + 1, page));
    const generation = walGenerationOf(this.#walPath);
    const position = { generation, frames: 0, isCheckpointed: generation === undefined };
    this.#record = { pageBytes, sums, position };
    this.#save('all');
  }

  discard(): void {
    this.#record = undefined;
    rmSync(checksumPathOf(this.#path), { force: true });
  }

  /** Called after a connection has checkpointed and closed. */
  seal(): void {
    if (this.#record?.position.isCheckpointed !== true || existsSync(this.#walPath)) return;
    this.#record.position = { generation: undefined, frames: 0, isCheckpointed: true };
    this.#save([]);
  }

  /** Call it after the store's connection is closed. */
  close(): void {
    if (this.#file !== undefined) lingering.set(this.#path, this.#file);
    this.#file = undefined;
    for (const [path, file] of lingering) {
      if (existsSync(`${path}-wal`)) continue;
      closeSync(file);
      lingering.delete(path);
    }
  }

  get #descriptor(): number {
    if (this.#file !== undefined) return this.#file;
    const known = lingering.get(this.#path);
    lingering.delete(this.#path);
    if (known !== undefined && fstatSync(known).ino === statSync(this.#path).ino)
      return (this.#file = known);
    if (known !== undefined) closeSync(known);
    return (this.#file = openSync(this.#path, 'r'));
  }

  #readWal(): Wal | undefined {
    const wal = readWal(this.#walPath);
    if (wal?.generation !== this.#record?.position.generation) this.#advanceTo(wal?.generation);
    return wal;
  }

  /** The WAL has frames that the checksums do not include. */
  #advanceTo(generation: number | undefined): void {
    const record = this.#record;
    if (record === undefined) return;
    if (!follows(generation, record.position)) return this.discard();
    const frames = generation === record.position.generation ? record.position.frames : 0;
    record.position = { generation, frames, isCheckpointed: false };
    this.#save([]);
  }

  #damageIn(pages: readonly number[], wal: Wal | undefined): string | undefined {
    if (this.#record === undefined) return undefined;
    const { sums, pageBytes, position } = this.#record;
    // SQLite would apply the remaining frames to pages that are newer.
    if (wal !== undefined && wal.frames < position.frames)
      return `its WAL is damaged after frame ${wal.frames}`;
    const buffer = Buffer.alloc(pageBytes);
    const damaged = pages.find((page) => {
      const expected = sums[page - 1] ?? 0;
      if (expected === 0 || page > (wal?.pageCount || Infinity)) return false;
      const actual = this.#checksumOf(page, buffer);
      return actual !== expected && wal?.versions.get(page)?.includes(actual) !== true;
    });
    if (damaged === undefined) return undefined;
    return `page ${damaged} does not match ${checksumPathOf(this.#path)}`;
  }

  #checksumOf(page: number, buffer: Buffer): number {
    const offset = (page - 1) * buffer.length;
    if (offset === lockOffset) return 0;
    return crc32(buffer.subarray(0, readSync(this.#descriptor, buffer, 0, buffer.length, offset)));
  }

  #save(pages: readonly number[] | 'all'): void {
    if (this.#record === undefined) return;
    try {
      writeChecksums(this.#path, this.#owner, this.#record, this.#isSaved ? pages : 'all');
      this.#isSaved = true;
    } catch {
      // On a full disk, the checksums remain in memory.
      this.#isSaved = false;
      rmSync(checksumPathOf(this.#path), { force: true });
    }
  }
}

/** Whether every frame that has left the WAL is in the checksums. */
function follows(generation: number | undefined, position: WalPosition): boolean {
  if (generation === position.generation) return true;
  if (generation === undefined || !position.isCheckpointed) return false;
  return position.generation === undefined || generation === (position.generation + 1) >>> 0;
}

/** As with SQLite's automatic checkpoints, a failure such as a full disk only leaves the frames in the WAL. */
function runCheckpoint(database: SqliteDatabase): { log: number; checkpointed: number } {
  try {
    return database.prepare('PRAGMA main.wal_checkpoint(PASSIVE)').get() as {
      log: number;
      checkpointed: number;
    };
  } catch {
    return { log: -1, checkpointed: -1 };
  }
}
