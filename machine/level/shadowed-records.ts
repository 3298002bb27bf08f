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

/** An attempt fails if a compaction ends during it. */
const attemptsMax = 5;

/**
 * Call after `verify` has rejected the result of a point read with `failure`. Returns its result for the newest record of
 * the key that it accepts. Throws `failure` if there is none.
 */
export function verifyShadowed<Result>(
  failure: unknown,
  directory: string,
  key: string,
  verify: (record: Buffer) => Result,
): Result {
  if (!(failure instanceof StoreDamaged)) throw failure;
  for (const record of recordsOf(directory, key)) {
    try {
      return verify(ownedCopy(record));
    } catch (error) {
      if (!(error instanceof StoreDamaged)) throw error;
    }
  }
  throw failure;
}

/** Empty if the tables are damaged. A system error, such as a lack of file descriptors, is not damage and is thrown. */
function recordsOf(directory: string, key: string): Buffer[] {
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    try {
      return LevelReader.valuesInTables(directory, key);
    } catch (error) {
      const { code, syscall } = error as NodeJS.ErrnoException;
      if (syscall === undefined) break;
      if (code !== 'ENOENT') throw error;
    }
  }
  return [];
}
