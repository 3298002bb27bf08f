/**
 * Verifies the block checksums of LevelDB's tables before it opens them. classic-level never does, and LevelDB aborts
 * the process on some damaged blocks, which would happen again at every start.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { StoreDamaged } from '../failures.js';
import { entriesIn, footerBytes, matchesChecksum, Scanner } from './level-blocks.js';

const magic = 0xdb4775248b80fb57n;

/** Throws StoreDamaged. */
export async function verifyTables(directory: string): Promise<void> {
  // LevelDB reports a directory or file that cannot be read.
  const names = await readdir(directory).catch(() => []);
  for (const name of names.filter((each) => /^\d+\.(ldb|sst)$/.test(each))) {
    const table = await readFile(join(directory, name)).catch(() => undefined);
    if (table !== undefined && !isIntact(table))
      throw new StoreDamaged(`table ${name} does not match its checksums`);
  }
}

function isIntact(table: Buffer): boolean {
  // A crash leaves incomplete tables, which LevelDB deletes. It rejects such a table itself if it needs it.
  if (table.length < footerBytes || table.readBigUInt64LE(table.length - 8) !== magic) return true;
  const footer = new Scanner(table, table.length - footerBytes);
  const metaBlock = nextBlock(table, footer);
  const indexBlock = nextBlock(table, footer);
  if (metaBlock === undefined || indexBlock === undefined) return false;
  for (const [, range] of entriesIn(indexBlock))
    if (nextBlock(table, new Scanner(range)) === undefined) return false;
  return true;
}

/** Reads an offset and a length. Returns that block, if it matches its checksum. */
function nextBlock(table: Buffer, ranges: Scanner): Buffer | undefined {
  const { offset, end } = ranges.blockRange();
  const block = table.subarray(offset, end);
  return end <= table.length && matchesChecksum(block) ? block : undefined;
}
