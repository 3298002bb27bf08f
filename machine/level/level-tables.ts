/**
 * Verifies the block checksums of LevelDB's tables. classic-level never does, and LevelDB aborts the process on some
 * damaged blocks, which would happen again at every start.
 *
 * A small store is verified before LevelDB opens it. One with a saved index is verified in the background, while a marker
 * file exists. A start that finds the marker follows a crash during that time, and verifies the tables first.
 */
import { access, readdir, readFile, unlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { openHandle } from '../../common/file-handle.js';
import { StoreDamaged } from '../failures.js';
import { indexName } from '../index/saved-index.js';
import type { BlockRange } from './level-blocks.js';
import { blocksIn, footerBytes, matchesChecksum, Scanner } from './level-blocks.js';

const magic = 0xdb4775248b80fb57n;

const markerName = 'unverified';

const usualTableBytesMax = 2 ** 21;

export class TableCheck {
  readonly #directory: string;
  #state: 'deferred' | 'running' | 'done' = 'deferred';
  #running: Promise<void> = Promise.resolve();

  /** Call it before LevelDB opens the directory. Throws StoreDamaged. */
  static async begin(directory: string): Promise<TableCheck> {
    const isDeferred = await access(join(directory, indexName))
      .then(() => writeFile(join(directory, markerName), '', { flag: 'wx' }))
      .then(
        () => true,
        () => false,
      );
    const check = new TableCheck(directory);
    if (!isDeferred) await check.complete();
    return check;
  }

  private constructor(directory: string) {
    this.#directory = directory;
  }

  /** Rejects with StoreDamaged, and then leaves the marker. */
  complete(): Promise<void> {
    if (this.#state !== 'deferred') return this.#running;
    this.#state = 'running';
    return (this.#running = this.#verify());
  }

  /** Skips the remaining tables. */
  async close(): Promise<void> {
    const isDeferred = this.#state === 'deferred';
    this.#state = 'done';
    await (isDeferred ? this.#removeMarker() : this.#running.catch(() => undefined));
  }

  async #verify(): Promise<void> {
    // LevelDB reports a directory or file that cannot be read.
    const names = await readdir(this.#directory).catch(() => []);
    let memory: Buffer | undefined;
    for (const name of names.filter((each) => /^\d+\.(ldb|sst)$/.test(each))) {
      if (this.#state !== 'running') break;
      memory ??= Buffer.allocUnsafeSlow(usualTableBytesMax);
      const table = await readInto(memory, join(this.#directory, name)).catch(() => undefined);
      if (table !== undefined && !isIntact(table))
        throw new StoreDamaged(`table ${name} does not match its checksums`);
    }
    this.#state = 'done';
    await this.#removeMarker();
  }

  #removeMarker(): Promise<void> {
    return unlink(join(this.#directory, markerName)).catch(() => undefined);
  }
}

/** Fresh memory for each table would cost more than its checksums. */
async function readInto(memory: Buffer, path: string): Promise<Buffer> {
  const handle = await openHandle(path, 'r');
  try {
    const { size } = await handle.stat();
    const { bytesRead } = await handle.read(memory, 0, memory.length, 0);
    return bytesRead === size ? memory.subarray(0, size) : await readFile(path);
  } finally {
    await handle.close();
  }
}

function isIntact(table: Buffer): boolean {
  // A crash leaves incomplete tables, which LevelDB deletes. It rejects such a table itself if it needs it.
  if (table.length < footerBytes || table.readBigUInt64LE(table.length - 8) !== magic) return true;
  const footer = new Scanner(table, table.length - footerBytes);
  const metaBlock = blockAt(table, footer.blockRange());
  const indexBlock = blockAt(table, footer.blockRange());
  if (metaBlock === undefined || indexBlock === undefined) return false;
  return blocksIn(indexBlock).every((range) => blockAt(table, range) !== undefined);
}

/** Undefined unless the block matches its checksum. */
function blockAt(table: Buffer, { offset, end }: BlockRange): Buffer | undefined {
  const block = table.subarray(offset, end);
  return end <= table.length && matchesChecksum(block) ? block : undefined;
}
