/**
 * Finds a record that LevelDB's point read misses (https://github.com/google/leveldb/issues/320).
 *
 * While a snapshot is open, a compaction keeps several entries of one key, and can split them between two tables. LevelDB
 * 1.20, which classic-level contains, may later move only the table with the newer entries to the next level. A point read
 * then stops at the older entry. The checksum in the index reveals that, and also identifies the right record.
 */
import { ownedCopy } from '../../proto/owned-bytes.js';
import { StoreDamaged } from '../failures.js';
import { LevelReader } from './level-reader.js';
import type { LevelSnapshot, Source } from './level-source.js';

/** An attempt fails if a compaction ends during it. */
const attemptsMax = 5;

export interface PointRead {
  readonly source: Source;
  /** With its prefix. */
  readonly key: string;
  readonly snapshot?: LevelSnapshot | undefined;
}

/**
 * Call after `verify` has rejected the result of a point read with `failure`. Returns its result for the newest shadowed
 * record that it accepts. Throws StoreDamaged if there is none.
 */
export function verifyShadowed<Result>(
  failure: unknown,
  { source, key, snapshot }: PointRead,
  verify: (record: Buffer | undefined) => Result,
): Result {
  if (!(failure instanceof StoreDamaged)) throw failure;
  for (const record of recordsOf(source.location, key)) {
    try {
      return verify(ownedCopy(record));
    } catch (error) {
      if (!(error instanceof StoreDamaged)) throw error;
    }
  }
  // A compaction may have removed the older entry since the first read.
  return verify(source.get(key, snapshot));
}

/** Empty if the tables are damaged. A system error, such as a lack of file descriptors, is not damage and is thrown. */
function recordsOf(directory: string, key: string): Buffer[] {
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    try {
      return LevelReader.shadowedValues(directory, key);
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (syscall === undefined) break;
      if (code !== 'ENOENT') throw error;
    }
  }
  return [];
}
