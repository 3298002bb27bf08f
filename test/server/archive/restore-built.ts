/** Restores a BuiltArchive to a disk in memory. */
import assert from 'node:assert/strict';
import { fileHeaderBytes } from '../../../server/log/segment.js';
import type { Restored, RestoreOptions } from '../../../server/offline/archive-restore.js';
import { restoreArchive } from '../../support/one-log.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import type { BuiltArchive } from './built-archive.js';

export const directory = '/data';

/** Also checks that the restored segments hold the bytes of the original log. */
export async function restore(
  archive: BuiltArchive,
  options: Partial<RestoreOptions> = {},
  disk = new MemoryDisk(),
): Promise<Restored> {
  const { clock, store } = archive;
  const environment = { disk, clock, random: seededRandom(1) };
  const restored = await clock.run(
    restoreArchive(environment, store, directory, { id: 'n1', clusterName: 'new', ...options }),
  );
  const segments = disk
    .files()
    .map(({ path }) => path)
    .filter((path) => path.endsWith('.segment'));
  const stored = segments.sort().map((path) => disk.contentOf(path).subarray(fileHeaderBytes));
  const original = archive.bytes(restored.localOffset, restored.endOffset);
  assert.ok(Buffer.concat(stored, original.length).equals(original));
  return restored;
}
