/** The real disk, clock and object stores for the commands that work on directories and archives. */
import { access } from 'node:fs/promises';
import { isUrl } from '../../common/parse/archive-url.js';
import { systemClock, systemRandom } from '../../common/system.js';
import type { RandomSource } from '../../common/clock.js';
import type { SourceEnvironment, StoredLog } from '../../server/index.js';
import {
  hasUnfinishedRun,
  logLocation,
  openStore,
  storedLogs,
  systemDisk,
} from '../../server/index.js';
import { warn } from './output.js';

export const sourceEnvironment: SourceEnvironment & { readonly random: RandomSource } = {
  disk: systemDisk,
  clock: systemClock,
  random: systemRandom,
  openStore,
  onRetry: ({ message }, delayMs) => warn(`retrying in ${delayMs / 1000} s: ${message}`),
};

/** `source` is a data directory, a backup or an archive URL. */
export async function logsIn(source: string): Promise<StoredLog[]> {
  if (!isUrl(source)) await access(source);
  return storedLogs(sourceEnvironment, source);
}

/** An interrupted run leaves a consistent but outdated backup, which no other check detects. */
export async function warnIfUnfinished(source: string, log: string | undefined): Promise<void> {
  if (isUrl(source)) return;
  const directory = log === undefined ? source : logLocation(source, log);
  if (await hasUnfinishedRun(systemDisk, directory))
    warn(
      `the last backup to ${directory} did not finish, so its most recent writes may be missing`,
    );
}
