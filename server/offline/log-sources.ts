/**
 * What `restore` and `verify` read: an archive, or the directory of a backup or a stopped node. The catalogue in its
 * default log says which named logs it must have; a listing can only add to those.
 */
import { isUrl } from '../../common/parse/archive-url.js';
import { LogLogError } from '../../proto/errors.js';
import { checkMigrated } from '../identity/migration-state.js';
import { loadManifest } from '../log/backup-manifest.js';
import type { Catalogue, LogIdentity } from '../log/catalogue.js';
import { hasSegments } from '../log/log-directory.js';
import type { Restored, RestoreOptions } from './archive-restore.js';
import { copyFromArchive } from './archive-restore.js';
import type { SourceEnvironment } from './archive-source.js';
import { withArchive } from './archive-source.js';
import { examineArchive } from './archive-verify.js';
import { ArchivedLog } from './archived-log.js';
import type { RestoredCopy, RestoredEnd } from './backup.js';
import { copyFromBackup } from './backup.js';
import type { LineageEnvironment } from './lineage.js';
import { lineageToRestore } from './named-lineages.js';
import type { StoredLog } from './named-logs.js';
import { currentBackup, enclosingBackup, namedLogsRoot } from './backup-replacement.js';
import { logsInArchive, logsInDirectory, whileLocked } from './named-logs.js';
import type { FoundCut } from './restored-cut.js';
import { cutOfArchive, cutOfBackup } from './restored-cut.js';
import type { Examined, OnProgress } from './verify-directory.js';
import { examineDirectory } from './verify-directory.js';

export type RestoreEnvironment = SourceEnvironment & LineageEnvironment;

/** Runs the work on one log, for example with a progress bar. */
export type Track = <T>(work: (onProgress: OnProgress) => Promise<T>) => Promise<T>;

export const untracked: Track = (work) => work(() => undefined);

export type LogOptions = Pick<RestoreOptions, 'clusterId' | 'lineage' | 'from' | 'until' | 'cut'>;

export type RestoreResult = Restored | RestoredEnd;

/** The location of one log. The named logs of a default log are at locations of the same kind. */
export interface LogSource {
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
  /** For the location of a default log. Undefined if it has no cut. */
  findCut(
    environment: SourceEnvironment,
    lineage: number | undefined,
  ): Promise<FoundCut | undefined>;
  copy(
    environment: SourceEnvironment,
    directory: string,
    options: LogOptions,
    track: Track,
  ): Promise<RestoredCopy<RestoreResult>>;
}

export function sourceAt(location: string): LogSource {
  return isUrl(location) ? archiveAt(location) : directoryAt(location);
}

function archiveAt(url: string): LogSource {
  return {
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
    findCut: (environment, lineage) => cutOfArchive(environment, url, lineage),
    copy: (environment, directory, options, track) =>
      withArchive(environment, url, ({ store }) =>
        track((onProgress) =>
          copyFromArchive(environment, store, directory, { ...options, onProgress }),
        ),
      ),
  };
}

function directoryAt(location: string): LogSource {
  return {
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
    findCut: ({ disk }) => cutOfBackup(disk, location),
    copy: (environment, directory, { cut }) =>
      copyFromBackup(environment, location, directory, cut),
  };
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
