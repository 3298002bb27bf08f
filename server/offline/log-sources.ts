/**
 * What `restore` and `verify` read: an archive, or the directory of a backup or a stopped node. The catalogue in its
 * default log says which named logs it must have; a listing can only add to those.
 */
import { isUrl, parseArchiveUrl } from '../../common/parse/archive-url.js';
import { LogLogError } from '../../proto/errors.js';
import type { OpenStore } from '../archive/object-store.js';
import { checkMigrated } from '../identity/migration-state.js';
import { loadManifest } from '../log/backup-manifest.js';
import type { Catalogue, LogIdentity } from '../log/catalogue.js';
import { hasSegments } from '../log/log-directory.js';
import type { LogState } from '../log/log-state.js';
import type { RestoreOptions } from './archive-restore.js';
import { restoreArchive } from './archive-restore.js';
import type { ArchiveSource } from './archive-source.js';
import { examineArchive } from './archive-verify.js';
import { ArchivedLog } from './archived-log.js';
import { restoreBackup } from './backup.js';
import type { LineageEnvironment } from './lineage.js';
import { lineageToRestore } from './named-lineages.js';
import type { StoredLog } from './named-logs.js';
import { currentBackup, enclosingBackup, namedLogsRoot } from './backup-replacement.js';
import { logsInArchive, logsInDirectory, whileLocked } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';
import type { RestoreResult } from './restore-progress.js';
import type { Examined, OnProgress } from './verify-directory.js';
import { examineDirectory } from './verify-directory.js';

export interface SourceEnvironment extends OfflineEnvironment, Omit<ArchiveSource, 'store'> {
  readonly openStore: OpenStore;
}

export type RestoreEnvironment = SourceEnvironment & LineageEnvironment;

/** Runs the work on one log, for example with a progress bar. */
export type Track = <T>(work: (onProgress: OnProgress) => Promise<T>) => Promise<T>;

export const untracked: Track = (work) => work(() => undefined);

export interface LogFailure {
  readonly log: string;
  readonly error: unknown;
}

export type LogOptions = Pick<
  RestoreOptions,
  'id' | 'clusterName' | 'clusterId' | 'lineage' | 'from' | 'until'
>;

export interface SourceRestoreOptions extends LogOptions, Pick<RestoreOptions, 'completesUpgrade'> {
  readonly beforeCompletion?: (state: LogState, restored: RestoreResult) => Promise<void>;
}

/** The location of one log. The named logs of a default log are at locations of the same kind. */
export interface LogSource {
  /** Returns one form for every spelling of the location. It contains no secret. */
  canonical(): string;
  /** Includes deleted logs, and those that are newer than the catalogue in the source. */
  namedLogs(environment: SourceEnvironment): Promise<StoredLog[]>;
  /** False until the first upload or backup has written something that can be restored. */
  hasBegun(environment: SourceEnvironment): Promise<boolean>;
  /** What to do about a named log that the source lacks. */
  remedyForMissing(name: string): string;
  /** Runs work on a named log while no node can change it. */
  whileUnchanged<T>(environment: SourceEnvironment, work: () => Promise<T>): Promise<T>;
  /** Returns one result per lineage. */
  examine(
    environment: SourceEnvironment,
    lineage: number | undefined,
    track: Track,
  ): Promise<Examined[]>;
  /** Finds the log that a catalogue lists; the source also keeps deleted logs and abandoned lineages. */
  select(
    environment: SourceEnvironment,
    name: string,
    identity: LogIdentity,
    laterCatalogue: () => Promise<Catalogue>,
  ): Promise<Pick<LogOptions, 'clusterId' | 'lineage'>>;
  restore(
    environment: RestoreEnvironment,
    directory: string,
    options: SourceRestoreOptions,
    track: Track,
  ): Promise<RestoreResult>;
}

export function sourceAt(location: string): LogSource {
  return isUrl(location) ? archiveAt(location) : directoryAt(location);
}

function archiveAt(url: string): LogSource {
  return {
    canonical: () => parseArchiveUrl(url).url,
    namedLogs: (environment) => withArchive(environment, url, logsInArchive),
    hasBegun: async (environment) =>
      (await withArchive(environment, url, (archive) => ArchivedLog.list(archive))).some(
        ({ hasManifest }) => hasManifest,
      ),
    remedyForMissing: (name) =>
      `if the cluster is running, check 'loglog status --log ${name}'; otherwise use another copy`,
    whileUnchanged: (_, work) => work(),
    examine: (environment, lineage, track) =>
      withArchive(environment, url, (archive) =>
        track((onProgress) => examineArchive(archive, lineage, onProgress)),
      ),
    select: (environment, name, identity, laterCatalogue) =>
      withArchive(environment, url, async (archive) => ({
        clusterId: identity.clusterId,
        lineage: await lineageToRestore(archive, name, identity, laterCatalogue),
      })),
    restore: (environment, directory, options, track) =>
      withArchive(environment, url, ({ store }) =>
        track((onProgress) =>
          restoreArchive(environment, store, directory, { ...options, onProgress }),
        ),
      ),
  };
}

function directoryAt(location: string): LogSource {
  return {
    canonical: () => location.replace(/(?<=.)\/+$/, ''),
    async namedLogs({ disk }) {
      const backup = (await enclosingBackup(disk, location)) ?? location;
      return logsInDirectory(disk, await namedLogsRoot(disk, backup));
    },
    hasBegun: async ({ disk }) => hasSegments(disk, await currentBackup(disk, location)),
    remedyForMissing: () =>
      "use another copy, or run 'loglog backup' with a client that may read that log",
    whileUnchanged: ({ disk }, work) => whileLocked(disk, location, work),
    async examine({ disk, signal }, _, track) {
      await checkMigrated(disk, location);
      return [await track((onProgress) => examineDirectory(disk, location, onProgress, signal))];
    },
    async select({ disk }, name, { clusterId }) {
      const manifest = await loadManifest(disk, location);
      if (manifest !== undefined && manifest.clusterId !== clusterId)
        throw otherLog({ name, location });
      return {};
    },
    async restore(environment, directory, options) {
      return { endOffset: await restoreBackup(environment, location, directory, options) };
    },
  };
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

export function storedLogs(environment: SourceEnvironment, source: string): Promise<StoredLog[]> {
  return sourceAt(source).namedLogs(environment);
}

export function missingLogReason(source: string, name: string): string {
  const remedy = sourceAt(source).remedyForMissing(name);
  return `log ${name} is in the catalogue, but missing from ${source}; ${remedy}`;
}

/** The source has a copy of the name, but not of the log that the catalogue lists. */
export function otherLog({ name, location }: StoredLog): LogLogError {
  const reason = `${location} has another log of that name; to restore it anyway, use --log ${name}`;
  return new LogLogError('WRONG_CLUSTER', reason);
}
