/** The size of a directory that is in use. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';

export async function bytesBelow(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true });
  // Files disappear during the walk.
  const files = await Promise.all(
    names.map((name) => stat(join(directory, name)).catch(() => undefined)),
  );
  return files.reduce((sum, file) => sum + (file?.size ?? 0), 0);
}
