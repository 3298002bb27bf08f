/** Helpers for tests that look at the LevelDB below a store. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { ClassicLevel } from 'classic-level';
import type { Test } from 'tap';
import type { Database } from '../../machine/level/level-database.js';
import type { LevelDisk } from '../../machine/level/level-disk.js';
import type { Change } from '../../machine/store/state-disk.js';

/** Appends the CRC-32 of the bytes. All such values have the same CRC-32, so the index cannot tell them apart. */
export function withOwnChecksum(bytes: Buffer): Buffer {
  const value = Buffer.concat([bytes, Buffer.alloc(4)]);
  value.writeUInt32LE(crc32(bytes), bytes.length);
  return value;
}

/** Maintains the keys of the index as KeyValueStore does. */
export function write(disk: LevelDisk, ...changes: Change[]): Promise<void> {
  for (const [key, value] of changes) {
    if (value === undefined) disk.index.delete(key);
    else disk.index.add(key);
  }
  return disk.write(changes, disk.applied + 1);
}

/** Writes an empty batch, and returns the database that has received it. */
export async function databaseOf(t: Test, disk: LevelDisk): Promise<Database> {
  const prototype: Database = ClassicLevel.prototype;
  const calls = t.capture(prototype, 'batch', Reflect.get(prototype, 'batch'));
  await write(disk);
  const database = calls().at(-1)?.receiver as Database;
  calls.restore();
  return database;
}

/** The size of LevelDB's manifest and LOG. */
export function historyBytes(directory: string): number {
  return readdirSync(directory)
    .filter((name) => /^LOG$|^MANIFEST-/.test(name))
    .reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
}
