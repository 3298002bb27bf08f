/**
 * An append-only sequence of records, each preceded by its length (u32). The newest are in memory, and the others in a
 * temporary file. That file is unlinked as soon as it is open, so the end of the process frees its space too.
 */
import { readSync } from 'node:fs';
import { unlink } from 'node:fs/promises';
import type { FileHandle } from '../../common/file-handle.js';
import { openHandle, writeAll } from '../../common/file-handle.js';

const memoryBytesMax = 2 * 2 ** 20;
const lengthBytes = 4;

export class KeptRecords {
  readonly #path: string;
  #file: FileHandle | undefined;
  #fileBytes = 0;
  /** The records that follow those in the file. */
  #memory = Buffer.alloc(0);
  #memoryBytes = 0;

  constructor(path: string) {
    this.#path = path;
  }

  /** Returns the position of each record, which is never 0. Calls must not overlap each other or `close`. */
  async append(records: readonly Buffer[]): Promise<number[]> {
    if (this.#memory.length === 0) this.#memory = Buffer.allocUnsafeSlow(memoryBytesMax);
    const positions: number[] = [];
    for (const record of records) {
      this.#memoryBytes = this.#memory.writeUInt32LE(record.length, this.#memoryBytes);
      positions.push(this.#fileBytes + this.#memoryBytes);
      // The next length must fit too.
      if (this.#memoryBytes + record.length + lengthBytes > memoryBytesMax)
        await this.#spill(record);
      else this.#memoryBytes += record.copy(this.#memory, this.#memoryBytes);
    }
    return positions;
  }

  /** The caller owns the result. */
  read(position: number): Buffer {
    const length = this.#bytesAt(position - lengthBytes, lengthBytes).readUInt32LE();
    return this.#bytesAt(position, length);
  }

  async close(): Promise<void> {
    this.#memory = Buffer.alloc(0);
    await this.#file?.close().catch(() => undefined);
  }

  /** Writes the content of the memory to the file, followed by the record. */
  async #spill(record: Buffer): Promise<void> {
    if (this.#file === undefined) {
      this.#file = await openHandle(this.#path, 'w+');
      await unlink(this.#path);
    }
    const parts = [this.#memory.subarray(0, this.#memoryBytes), record];
    await writeAll(this.#file, parts, this.#fileBytes);
    this.#fileBytes += this.#memoryBytes + record.length;
    this.#memoryBytes = 0;
  }

  #bytesAt(position: number, length: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    if (this.#file !== undefined && position < this.#fileBytes)
      return bytes.subarray(0, readSync(this.#file.fd, bytes, 0, length, position));
    this.#memory.copy(bytes, 0, position - this.#fileBytes);
    return bytes;
  }
}
