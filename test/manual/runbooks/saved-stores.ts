/** Looks into the stores of a running node, which are written shortly after a change. */
import { LevelReader } from '../../../machine/level/level-reader.js';
import type { Head } from '../../../machine/level/level-records.js';
import { headKey, keyPrefix } from '../../../machine/level/level-records.js';

/** Empty if the store does not exist yet, or LevelDB has just replaced a file. */
export async function savedContent(
  directory: string,
): Promise<{ applied: number; hasOwner: boolean; keys: string[] }> {
  try {
    const reader = await LevelReader.open(directory);
    const { applied = 0, owner } = JSON.parse(
      reader.get(headKey)?.toString() ?? '{}',
    ) as Partial<Head>;
    const keys = Array.from(reader.entries(keyPrefix), ([key]) => key);
    return { applied, hasOwner: owner !== undefined, keys };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    return { applied: 0, hasOwner: false, keys: [] };
  }
}
