/** Explains a data directory that cannot be written, which in a container usually means that no volume was named. */
import { asLogLogError } from '../../proto/errors.js';
import { settingTable } from '../../common/settings/table.js';
import { systemCodeOf } from '../../common/system-codes.js';
import type { Disk } from './disk.js';
import { DiskError } from './disk.js';
import { neededSpace } from './reserved-space.js';

const remedy = 'mount a writable volume there, or set directory (--data, LOGLOG_DATA) to one';

/** A directory that does not exist has no files whose owner could be wrong. Throws DiskError. */
export async function makeDataDirectory(disk: Disk, directory: string): Promise<void> {
  try {
    await disk.makeDirectory(directory, 'private');
  } catch (error) {
    const code = error instanceof DiskError ? error.systemCode : '';
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      // No segment size needs more than the default one.
      const needed = neededSpace(settingTable.segmentBytesMax.integer.default);
      const message = `cannot create data directory ${directory}: ${code}, the disk is full; ${needed}`;
      throw new DiskError(code, message, error);
    }
    if (code !== 'EROFS' && code !== 'EACCES') throw error;
    const reason =
      code === 'EROFS' ? 'the file system is read-only' : 'this user may not write to its parent';
    const message = `cannot create data directory ${directory}: ${code}, ${reason}; ${remedy}`;
    throw new DiskError(code, message, error);
  }
}

/** For an error at the start of a node. The kernel also makes a file system read-only after an I/O error. */
export function withReadOnlyAdvice(directory: string, error: unknown): unknown {
  const code = error instanceof DiskError ? error.systemCode : systemCodeOf(error);
  const { message } = asLogLogError(error);
  if (code !== 'EROFS' || message.includes(remedy)) return error;
  const advice = `data directory ${directory} is on a read-only file system; if it was writable before, check the disk; otherwise ${remedy}`;
  return new DiskError(code, `${message}; ${advice}`, error);
}
