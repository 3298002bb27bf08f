/**
 * Makes direct writes durable. With O_DIRECT|O_DSYNC, some kernels complete a write before the file's new length or
 * block allocation is durable: ext4 before Linux commit 91562895f803, and iomap from d279c80e0bac until 6b65028e2b51.
 * Overwrites change no such metadata. Every other write is therefore followed by fdatasync.
 */
import type { DiskFile } from './disk.js';

/** A file whose writes are durable by themselves only where they overwrite durable blocks. */
export interface UnsyncedFile extends DiskFile {
  /** Makes the completed writes durable. */
  sync(): Promise<void>;
}

export class DirectFile implements DiskFile {
  readonly #file: UnsyncedFile;
  /** A range that was written and synced through this handle. The length would not do: a file can have holes. */
  #allocated = { from: 0, to: 0 };

  constructor(file: UnsyncedFile) {
    this.#file = file;
  }

  async write(parts: readonly Buffer[], position: number): Promise<void> {
    const end = parts.reduce((sum, part) => sum + part.length, position);
    const isOverwrite = position >= this.#allocated.from && end <= this.#allocated.to;
    await this.#file.write(parts, position);
    if (isOverwrite) return;
    await this.#file.sync();
    const { from, to } = this.#allocated;
    const isContiguous = position <= to && end >= from;
    this.#allocated = isContiguous
      ? { from: Math.min(from, position), to: Math.max(to, end) }
      : { from: position, to: end };
  }

  truncate(length: number): Promise<void> {
    const { from, to } = this.#allocated;
    this.#allocated = { from: Math.min(from, length), to: Math.min(to, length) };
    return this.#file.truncate(length);
  }

  read(into: Buffer, position: number): Promise<number> {
    return this.#file.read(into, position);
  }

  length(): Promise<number> {
    return this.#file.length();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
