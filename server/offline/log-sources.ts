/**
 * What `restore` and `verify` share. A source is an archive URL or a directory. The catalogue in its default log
 * says which named logs it must have; a listing can only add to those.
 */
import { isUrl } from '../../common/parse/archive-url.js';
import { LogLogError } from '../../proto/errors.js';
import type { OpenStore } from '../archive/object-store.js';
import type { LogRecord } from '../log/catalogue.js';
import type { ArchiveSource } from './archive-source.js';
import type { StoredLog } from './named-logs.js';
import { logsInArchive, logsInDirectory } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';
import type { OnProgress } from './verify-directory.js';

export interface SourceEnvironment extends OfflineEnvironment, Omit<ArchiveSource, 'store'> {
  readonly openStore: OpenStore;
}

/** Runs the work on one log, for example with a progress bar. */
export type Track = <T>(work: (onProgress: OnProgress) => Promise<T>) => Promise<T>;

export const untracked: Track = (work) => work(() => undefined);

export interface LogFailure {
  readonly log: string;
  readonly error: unknown;
}

/** Closes the store when `work` ends. */
export async function withArchive<T>(
  environment: SourceEnvironment,
  url: string,
  work: (source: ArchiveSource) => Promise<T>,
): Promise<T> {
  const store = await environment.openStore(url);
  try {
    return await work({ ...environment, store });
  } finally {
    store.close();
  }
}

/** Includes deleted logs, and those that are newer than the catalogue in the source. */
export function storedLogs(environment: SourceEnvironment, source: string): Promise<StoredLog[]> {
  return isUrl(source)
    ? withArchive(environment, source, logsInArchive)
    : logsInDirectory(environment.disk, source);
}

export function missingLogReason(source: string, { name }: LogRecord): string {
  const remedy = isUrl(source)
    ? `if the cluster is running, check 'loglog status --log ${name}'; otherwise use another copy`
    : "use another copy, or run 'loglog backup' with --all";
  return `log ${name} is in the catalogue, but missing from ${source}; ${remedy}`;
}

/** The source has a copy of the name, but not of the log that the catalogue lists. */
export function otherLog({ name, location }: StoredLog): LogLogError {
  const reason = `${location} has another log of that name; to restore it anyway, use --log ${name}`;
  return new LogLogError('WRONG_CLUSTER', reason);
}
