/** One run of `loglog backup`, whatever its source: it locks and checks the directory, and updates each selected log. */
import { LogLogError } from '../../proto/errors.js';
import { isMachineLog, machineLogOf } from '../../proto/machine-log.js';
import type { LogState } from '../log/log-state.js';
import { describeMissing } from '../log/machine-coverage.js';
import { OtherHistoryError } from './backup-history.js';
import { checkCluster, withBackupLock } from './backup-lock.js';
import { finishRun } from './backup-progress.js';
import { namedLogsRoot } from './backup-replacement.js';
import type { Claim, Claimant } from './backup-sites.js';
import { claimBackup, recordSite } from './backup-sites.js';
import type { BackupSource, BackupUpdate, CopyNamedLogs } from './backup-update.js';
import { updateBackup } from './backup-update.js';
import { logLocation, logsInCatalogue } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';

/** A running cluster or the data directory of a stopped one. Throughout, `log` is undefined for the default log. */
export interface ClusterSource extends Claimant {
  describe(log: string | undefined): Promise<BackupSource>;
  /** Lists the other logs before the default log, which has their catalogue, is copied, or if it cannot be. */
  listLogs(): Promise<readonly string[]>;
  /** Whether the failure of a named log means that the caller may not read it. */
  isDenial?(error: unknown): Promise<boolean>;
}

/** Every log, only the default log, or one named log. */
export type BackupSelection = 'all' | 'default' | { readonly log: string };

export interface BackupObserver {
  onCopied(log: string | undefined, directory: string, update: BackupUpdate): Promise<void>;
}

export interface BackupOutcome {
  /** The logs that failed while the run continued with the others. */
  readonly failures: ReadonlyMap<string | undefined, unknown>;
  /** The named logs that the caller may not read. They are not among the failures. */
  readonly denied: readonly string[];
}

/** Throws if the run may not use the directory, and for the failure of a log that was selected alone. */
export async function runBackup(
  environment: OfflineEnvironment,
  source: ClusterSource,
  directory: string,
  selection: BackupSelection,
  observer: BackupObserver,
): Promise<BackupOutcome> {
  const { disk } = environment;
  const begin = async (): Promise<BackupRun> =>
    new BackupRun(environment, source, await claimBackup(disk, directory, source), observer);
  await disk.makeDirectory(directory, 'private');
  if (typeof selection === 'string')
    return withBackupLock(disk, directory, source.clusterId, async () =>
      (await begin()).copyAll(directory, selection),
    );
  // Only the log's own directory is locked, so runs for different logs can overlap.
  await checkCluster(disk, directory, source.clusterId);
  await (await begin()).copyNamedLog(await namedLogsRoot(disk, directory), selection.log);
  return { failures: new Map(), denied: [] };
}

/** Updates the backup of one log under the lock of its directory. */
export async function backUpLog(
  environment: OfflineEnvironment,
  directory: string,
  describe: () => Promise<BackupSource>,
  claim: Claim,
  copyMachineLog?: () => Promise<void>,
): Promise<BackupUpdate> {
  const first = await describe();
  return withBackupLock(environment.disk, directory, first.clusterId, async () => {
    const request = { first, describe, claim, copyMachineLog };
    const update = await updateBackup(environment, directory, request);
    await finishRun(environment.disk, directory);
    return update;
  });
}

class BackupRun {
  readonly #environment: OfflineEnvironment;
  readonly #source: ClusterSource;
  readonly #claim: Claim;
  readonly #observer: BackupObserver;
  /** The machine logs that this run has copied ahead of their turn. */
  readonly #earlyUpdates = new Map<string, BackupUpdate>();

  constructor(
    environment: OfflineEnvironment,
    source: ClusterSource,
    claim: Claim,
    observer: BackupObserver,
  ) {
    this.#environment = environment;
    this.#source = source;
    this.#claim = claim;
    this.#observer = observer;
  }

  /** The default log comes first, because a restore needs every log in its catalogue. The caller holds the lock. */
  async copyAll(directory: string, selection: 'all' | 'default'): Promise<BackupOutcome> {
    const failures = new Map<string | undefined, unknown>();
    const denied: string[] = [];
    const names = await this.#copyDefaultLog(directory, selection).catch((error: unknown) => {
      if (error instanceof OtherHistoryError || selection === 'default') throw error;
      failures.set(undefined, error);
      // A failed listing must not hide the first failure.
      return this.#source.listLogs().catch(() => []);
    });
    for (const log of selection === 'all' ? names : []) {
      await this.copyNamedLog(directory, log).catch(async (error: unknown) => {
        if (await this.#source.isDenial?.(error)) denied.push(log);
        else failures.set(log, error);
      });
    }
    if (failures.size + denied.length === 0) await finishRun(this.#environment.disk, directory);
    return { failures, denied };
  }

  async copyNamedLog(backup: string, log: string): Promise<void> {
    const update = await this.#updateNamedLog(backup, log);
    const { from } = this.#earlyUpdates.get(log) ?? update;
    await this.#report(log, logLocation(backup, log), { ...update, from });
  }

  /** Returns the named logs in its catalogue. */
  async #copyDefaultLog(
    directory: string,
    selection: 'all' | 'default',
  ): Promise<readonly string[]> {
    const { disk } = this.#environment;
    const describe = (): Promise<BackupSource> => this.#source.describe(undefined);
    const copyNamedLogs: CopyNamedLogs = async (staging, state) => {
      // A log that fails must not keep the others from being backed up. `copyAll` tries it again, and reports that.
      for (const log of namesIn(state)) await this.#updateNamedLog(staging, log).catch(() => {});
    };
    const copyMachineLog = selection === 'all' ? this.#machineLogCopier(directory) : undefined;
    const request = {
      first: await describe(),
      describe,
      claim: this.#claim,
      copyNamedLogs,
      copyMachineLog,
    };
    const update = await updateBackup(this.#environment, directory, request);
    await recordSite(disk, directory, this.#source, update.kept);
    await this.#report(undefined, directory, update);
    return namesIn(update.state);
  }

  #updateNamedLog(backup: string, log: string): Promise<BackupUpdate> {
    return backUpLog(
      this.#environment,
      logLocation(backup, log),
      () => this.#source.describe(log),
      this.#claim,
      isMachineLog(log) ? undefined : this.#machineLogCopier(backup, log),
    );
  }

  /** A named log that had only machines has kept them, and the operator may have deleted a machine log. */
  #machineLogCopier(backup: string, source?: string): () => Promise<void> {
    const log = machineLogOf(source);
    return async () => {
      if ((await this.#source.listLogs()).includes(log))
        this.#earlyUpdates.set(log, await this.#updateNamedLog(backup, log));
    };
  }

  async #report(log: string | undefined, directory: string, update: BackupUpdate): Promise<void> {
    await this.#observer.onCopied(log, directory, update);
    const missing = describeMissing(update.coverage).join('; ');
    if (missing !== '')
      throw new LogLogError('OFFSET_TRIMMED', `the backup is incomplete: ${missing}`);
  }
}

function namesIn({ catalogue }: LogState): string[] {
  return logsInCatalogue(catalogue).map(({ name }) => name);
}
