/**
 * The large values of a store, in append-only files beside its LevelDB, which keeps only their locations. LevelDB would
 * write each value several times, and free its space only in a later compaction.
 *
 * A file is synced before a location in it is written, and deleted after the last one has been removed. A crash
 * therefore leaves at most unreferenced bytes. Files are plain concatenations: lengths and checksums are in LevelDB.
 */
import { closeSync, openSync, readSync } from 'node:fs';
import { readdir, rm, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { makeDirectories } from '../../common/directories.js';
import type { FileHandle } from '../../common/file-handle.js';
import { openHandle } from '../../common/file-handle.js';
import { fileValues } from '../../proto/buffer-owners.js';
import { syncDirectory, writeDurably } from './store-files.js';

/** A file is continued until it has this size. */
const fileBytes = 8 * 2 ** 20;

/** Beyond this many large values, further ones stay in LevelDB. A Map holds twice as many. */
const valuesMax = 2 ** 23;

export interface ValueLocation {
  readonly file: number;
  readonly position: number;
  readonly length: number;
}

interface ValueFile {
  bytes: number;
  liveBytes: number;
  readonly keys: Set<string>;
  /** The greatest key that the file has ever had a value for. */
  lastKey: string;
}

/** A reader of an earlier state, which proceeds in the order of the keys. */
export interface Pin {
  /** Later files have no value of that state. */
  readonly lastFile: number;
  /** It has read all keys before this one. */
  from: string;
}

export class ValueFiles {
  /** The number of the newest file. */
  lastFile = 0;
  /** The size of the values that are referred to. */
  liveBytes = 0;
  readonly #directory: string;
  readonly #files = new Map<number, ValueFile>();
  readonly #locations = new Map<string, ValueLocation>();
  /** The newest file, while it is open for appending. */
  #handle: FileHandle | undefined;

  constructor(directory: string) {
    this.#directory = directory;
  }

  get hasCapacity(): boolean {
    return this.#locations.size < valuesMax;
  }

  /** Lists the files. Call it before `assign`. */
  async load(): Promise<void> {
    const names = await readdir(this.#directory).catch((error: NodeJS.ErrnoException) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
    for (const name of names.filter((each) => /^\d+$/.test(each))) {
      const { size } = await stat(join(this.#directory, name));
      this.#files.set(Number(name), { bytes: size, liveBytes: 0, keys: new Set(), lastKey: '' });
      this.lastFile = Math.max(this.lastFile, Number(name));
    }
  }

  /** Records where the value of a key is; undefined if not in a file. Returns false if no file has that location. */
  assign(key: string, location: ValueLocation | undefined): boolean {
    const before = this.#locations.get(key);
    const left = before && this.#files.get(before.file);
    if (before !== undefined && left !== undefined) {
      left.liveBytes -= before.length;
      this.liveBytes -= before.length;
      left.keys.delete(key);
      this.#locations.delete(key);
    }
    if (location === undefined) return true;
    const file = this.#files.get(location.file);
    if (file === undefined || location.position + location.length > file.bytes) return false;
    file.liveBytes += location.length;
    this.liveBytes += location.length;
    file.keys.add(key);
    if (key > file.lastKey) file.lastKey = key;
    this.#locations.set(key, location);
    return true;
  }

  /** Undefined if the file is missing or too short. */
  read({ file, position, length }: ValueLocation): Buffer | undefined {
    if (position + length > (this.#files.get(file)?.bytes ?? 0)) return undefined;
    const bytes = fileValues.allocateUnpooled(length);
    let descriptor: number | undefined;
    try {
      descriptor = openSync(this.#pathOf(file), 'r');
      return readSync(descriptor, bytes, 0, length, position) === length ? bytes : undefined;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    } finally {
      if (descriptor !== undefined) closeSync(descriptor);
    }
  }

  /** The values are durable when it resolves. One call at a time. */
  async append(values: readonly Buffer[]): Promise<ValueLocation[]> {
    if (values.length === 0) return [];
    const { handle, file } = await this.#openFile();
    const start = file.bytes;
    const locations = values.map(({ length }) => {
      file.bytes += length;
      return { file: this.lastFile, position: file.bytes - length, length };
    });
    try {
      await writeDurably(handle, values, start);
    } catch (error) {
      // The partial values would keep the last free space.
      await handle.truncate(start).then(
        () => (file.bytes = start),
        () => undefined,
      );
      // A failed sync is never repeated on the same file.
      await this.close().catch(() => undefined);
      throw error;
    }
    return locations;
  }

  /** Deletes the files that have no live value, unless a reader of an earlier state may need them. */
  async removeUnused(pins: ReadonlySet<Pin>): Promise<void> {
    for (const [number, { keys, lastKey }] of this.#files) {
      const isPinned = (pin: Pin): boolean => number <= pin.lastFile && lastKey >= pin.from;
      if (keys.size > 0 || [...pins].some(isPinned)) continue;
      if (number === this.lastFile) await this.close();
      await rm(this.#pathOf(number), { force: true });
      this.#files.delete(number);
    }
  }

  /** The keys whose values should be moved to free a file: none, unless dead values exceed a quarter of the live ones. */
  keysToMove(): string[] {
    let deadBytes = 0;
    let sparsest: ValueFile | undefined;
    for (const [number, file] of this.#files) {
      if (file.keys.size === 0 || (number === this.lastFile && this.#handle !== undefined))
        continue;
      deadBytes += file.bytes - file.liveBytes;
      if (
        sparsest === undefined ||
        file.liveBytes / file.bytes < sparsest.liveBytes / sparsest.bytes
      )
        sparsest = file;
    }
    return deadBytes > fileBytes + this.liveBytes / 4 ? [...(sparsest?.keys ?? [])] : [];
  }

  /** Returns the files that have dead values. No later value is written to them. */
  async sealSparse(): Promise<number[]> {
    await this.close();
    return [...this.#files].flatMap(([number, file]) =>
      file.liveBytes < file.bytes ? number : [],
    );
  }

  keysIn(file: number): string[] {
    return [...(this.#files.get(file)?.keys ?? [])];
  }

  /** Whether these files, which have no live value, are durably gone. */
  async confirmRemoved(numbers: readonly number[], pins: ReadonlySet<Pin>): Promise<boolean> {
    await this.removeUnused(pins);
    if (numbers.some((number) => this.#files.has(number))) return false;
    if (numbers.length > 0) await syncDirectory(this.#directory);
    return true;
  }

  async clear(): Promise<void> {
    await this.close();
    this.#files.clear();
    this.#locations.clear();
    this.liveBytes = 0;
    await rm(this.#directory, { recursive: true, force: true });
  }

  async close(): Promise<void> {
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.close();
  }

  async #openFile(): Promise<{ handle: FileHandle; file: ValueFile }> {
    const last = this.#files.get(this.lastFile);
    if (this.#handle !== undefined && last !== undefined && last.bytes < fileBytes)
      return { handle: this.#handle, file: last };
    await this.close();
    if ((await makeDirectories(this.#directory)) !== undefined)
      await syncDirectory(dirname(this.#directory));
    const file: ValueFile = { bytes: 0, liveBytes: 0, keys: new Set(), lastKey: '' };
    this.lastFile += 1;
    this.#files.set(this.lastFile, file);
    const handle = await openHandle(this.#pathOf(this.lastFile), 'w');
    this.#handle = handle;
    await syncDirectory(this.#directory);
    return { handle, file };
  }

  #pathOf(file: number): string {
    return join(this.#directory, String(file).padStart(10, '0'));
  }
}
