/** The space of a data directory: that of its file system, limited by the option `volumeBytes`. */
import { join } from 'node:path';
import type { Clock } from './clock.js';
import { lstat, readdir } from './file-calls.js';
import type { Space } from './file-system-space.js';
import { spaceOf } from './file-system-space.js';
import { systemCodeOf } from './system-codes.js';

/** `blocks` of `stat` counts in this unit on every platform. */
const statBlockBytes = 512;

/** A count is reused for this multiple of the time that it took, so a large directory is not read all the time. */
const reuseFactor = 10;

/** It is repeated sooner if it may be wrong by this share of the space that it leaves. */
const errorShareMax = 1 / 16;

interface Count {
  readonly usedBytes: number;
  /** The free space of the file system before the count. */
  readonly freeBytes: number;
  readonly expiresMs: number;
}

export class Volume {
  readonly #directory: string;
  readonly #volumeBytes: number;
  readonly #clock: Clock;
  #count: Count | undefined;
  #counting: Promise<Count> | undefined;

  /** `volumeBytes` is Infinity if only the file system limits the directory. */
  constructor(directory: string, volumeBytes: number, clock: Clock) {
    this.#directory = directory;
    this.#volumeBytes = volumeBytes;
    this.#clock = clock;
  }

  /** `directory` may be a mount point inside the data directory. Throws the error of the operating system. */
  async space(directory = this.#directory): Promise<Space> {
    const space = await spaceOf(directory);
    if (this.#volumeBytes === Infinity) return space;
    const { usedBytes } = await this.#recentCount(space.freeBytes);
    const leftBytes = Math.max(0, this.#volumeBytes - usedBytes);
    return {
      ...space,
      freeBytes: Math.min(space.freeBytes, leftBytes),
      totalBytes: Math.min(space.totalBytes, this.#volumeBytes),
    };
  }

  async #recentCount(freeBytes: number): Promise<Count> {
    const sinceMs = this.#clock.monotonicMs();
    const last = this.#count;
    if (last !== undefined && sinceMs < last.expiresMs) {
      // What the file system has lost since may have been written here, or by another program.
      const lostBytes = last.freeBytes > freeBytes ? last.freeBytes - freeBytes : 0;
      if (lostBytes <= errorShareMax * Math.max(0, this.#volumeBytes - last.usedBytes)) return last;
    }
    this.#counting ??= usedBytesAt(this.#directory, true)
      .then((usedBytes) => {
        const nowMs = this.#clock.monotonicMs();
        const expiresMs = nowMs + reuseFactor * (nowMs - sinceMs);
        return (this.#count = { usedBytes, freeBytes, expiresMs });
      })
      .finally(() => (this.#counting = undefined));
    return this.#counting;
  }
}

/** As `du` counts. One call at a time, because the log's writes need the same few threads. */
async function usedBytesAt(path: string, isRoot = false): Promise<number> {
  try {
    const stats = await lstat(path);
    let bytes = stats.blocks * statBlockBytes;
    // The data directory itself may be a symbolic link.
    if (!isRoot && !stats.isDirectory()) return bytes;
    for (const name of await readdir(path)) bytes += await usedBytesAt(join(path, name));
    return bytes;
  } catch (error) {
    // A file was removed meanwhile, or belongs to another user, as lost+found does.
    if (['ENOENT', 'EACCES', 'EPERM'].includes(systemCodeOf(error))) return 0;
    throw error;
  }
}
