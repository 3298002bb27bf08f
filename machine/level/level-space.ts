/** The disk space that opening a LevelDB takes, and that it frees. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { spaceOf } from '../../common/file-system-space.js';
import { createStoreDirectory } from '../../common/private-directory.js';
import { formatSize } from '../../common/wording.js';
import { isDiskFull, NoSpace, StoreFailure } from '../failures.js';

/** Beyond copies of the write-ahead log and the manifest. */
const openingSlackBytes = 256 * 2 ** 10;

/** The manifest and LOG may together exceed twice their initial size by this much. */
const historyBytesMax = 4 * 2 ** 20;
const batchesPerCheck = 16;

/** Opening turns the write-ahead log into a table, and rewrites the manifest. */
export async function hasSpaceToOpen(directory: string): Promise<boolean> {
  const bytes = openingSlackBytes + (await sizeOfFiles(directory, /\.log$|^MANIFEST-/));
  return (await spaceOf(directory)).freeBytes >= bytes;
}

/** A copy leaves this much for the log and for its own compactions. */
const copySlackBytes = 32 * 2 ** 20;

/** `liveBytes` is the size of the keys and values in the database. */
export async function checkSpaceToCopy(directory: string, liveBytes: number): Promise<void> {
  const { freeBytes } = await spaceOf(directory);
  const neededBytes = liveBytes + copySlackBytes;
  if (freeBytes >= neededBytes) return;
  throw new NoSpace(
    `rewriting ${directory} needs ${formatSize(neededBytes)} of disk space, and ${formatSize(freeBytes)} is free; add disk space`,
  );
}

/** LevelDB records every compaction in its manifest and in the file LOG. Only an opening starts new ones. */
export class HistoryLimit {
  readonly #growthBytesMax: number;
  #batches = 0;
  /** The size at the first check. A new manifest lists all tables, so it is large in a large store. */
  #initialBytes: number | undefined;

  constructor(growthBytesMax: number = historyBytesMax) {
    this.#growthBytesMax = growthBytesMax;
  }

  /** Call after an opening. */
  reset(): void {
    this.#batches = 0;
    this.#initialBytes = undefined;
  }

  /** Call once for each batch. */
  async needsReopening(directory: string): Promise<boolean> {
    if (this.#batches++ % batchesPerCheck !== 0) return false;
    const bytes = await sizeOfFiles(directory, /^LOG$|^MANIFEST-/);
    this.#initialBytes ??= bytes;
    return bytes > 2 * this.#initialBytes + this.#growthBytesMax && hasSpaceToOpen(directory);
  }
}

async function sizeOfFiles(directory: string, names: RegExp): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(directory)) {
    if (!names.test(name)) continue;
    // LevelDB may have deleted the file meanwhile.
    bytes += (await stat(join(directory, name)).catch(() => undefined))?.size ?? 0;
  }
  return bytes;
}

/** classic-level would create it too and reports any other failure, but mistakes a quota for a missing parent. */
export async function createDirectory(directory: string): Promise<void> {
  await createStoreDirectory(directory).catch((error: unknown) => {
    if (isDiskFull(error)) throw new StoreFailure(error, true);
  });
}
