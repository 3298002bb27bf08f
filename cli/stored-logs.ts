/** Finds the named logs for the commands that work on directories and archives. */
import { access } from 'node:fs/promises';
import { isUrl } from '../common/parse/archive-url.js';
import type { Catalogue, StoredLog } from '../server/index.js';
import { isLive, logsInArchive, logsInDirectory, systemDisk, withStore } from '../server/index.js';

/** `source` is a data directory, a backup or an archive URL. */
export async function logsIn(source: string, signal?: AbortSignal): Promise<StoredLog[]> {
  if (isUrl(source)) return withStore(source, (store) => logsInArchive(store, signal));
  await access(source);
  return logsInDirectory(systemDisk, source);
}

/** The logs that can have entries. */
export function namesIn(catalogue: Catalogue): string[] {
  return catalogue
    .filter((record) => isLive(record) && record.state !== 'creating')
    .map(({ name }) => name)
    .toSorted();
}
