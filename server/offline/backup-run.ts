/**
 * One run of `loglog backup`, whatever its source. It copies every log, takes a cut, copies the rest of each log up to the cut,
 * and then saves the cut. Until that last step, the backup restores the cut of the previous run.
 *
 * The cut comes after the copies, because reclaiming can overtake it within seconds, and because a copy must reach the snapshots
 * that have allowed its base.
 */
import { LogLogError } from '../../proto/errors.js';
import type { Cut } from '../../proto/logs.js';
import { isMachineLog, machineLogOf } from '../../proto/machine-log.js';
import { logsInCatalogue } from '../log/catalogue.js';
import { describeMissing } from '../log/machine-coverage.js';
import { isCorruption } from './backup-check.js';
import type { BackupCut, CopiedEnd } from './backup-cut.js';
import { saveCut } from './backup-cut.js';
import { OtherHistoryError } from './backup-history.js';
import { checkCluster } from './backup-lock.js';
import { finishRun } from './backup-progress.js';
import { currentCut, namedLogsRoot } from './backup-replacement.js';
import type { Claim, Claimant } from './backup-sites.js';
import { claimBackup, recordSite } from './backup-sites.js';
import type { BackupSource, BackupUpdate } from './backup-update.js';
import { LogBackup } from './log-backup.js';
import { logLocation } from './named-logs.js';
import type { OfflineEnvironment } from './offline-log.js';

/** A further cut is needed only if a log was created or replaced, or its base has overtaken the copy, since the last one. */
const cutsMax = 20;

/** A running cluster or the data directory of a stopped one. Throughout, `log` is undefined for the default log. */
export interface ClusterSource extends Claimant {
  describe(log: string | undefined): Promise<BackupSource>;
  /** Lists the other logs before the default log, which has their catalogue, is copied, or if it cannot be. */
  listLogs(): Promise<readonly string[]>;
  /** Throws UNAVAILABLE if a log has no quorum. */
  takeCut(): Promise<Cut>;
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

/**
 * Throws if the run may not use the directory, if all logs were copied but could not be cut, and for the failure of a log that was
 * selected alone.
 */
export async function runBackup(
  environment: OfflineEnvironment,
  source: ClusterSource,
  directory: string,
  selection: BackupSelection,
  observer: BackupObserver,
): Promise<BackupOutcome> {
  const { disk } = environment;
  await disk.makeDirectory(directory, 'private');
  await checkCluster(disk, directory, source.clusterId);
  const claim = await claimBackup(disk, directory, source);
  const isNamed = typeof selection !== 'string';
  const root = isNamed ? await namedLogsRoot(disk, directory) : directory;
  const run = new BackupRun(environment, source, root, claim, selection === 'all');
  try {
    if (selection === 'all') await run.copyAll(observer);
    else await run.copyOne(isNamed ? selection.log : undefined, observer);
    return run;
  } finally {
    await run.unlock();
  }
}

class BackupRun implements BackupOutcome {
  readonly failures = new Map<string | undefined, unknown>();
  readonly denied: string[] = [];
  readonly #environment: OfflineEnvironment;
  readonly #source: ClusterSource;
  readonly #directory: string;
  readonly #claim: Claim;
  readonly #copiesAll: boolean;
  readonly #logs = new Map<string | undefined, LogBackup>();

  constructor(
    environment: OfflineEnvironment,
    source: ClusterSource,
    directory: string,
    claim: Claim,
    copiesAll: boolean,
  ) {
    this.#environment = environment;
    this.#source = source;
    this.#directory = directory;
    this.#claim = claim;
    this.#copiesAll = copiesAll;
  }

  /** Only the log's own directory is locked, so runs for different logs can overlap. */
  async copyOne(name: string | undefined, observer: BackupObserver): Promise<void> {
    await this.#copy(name);
    const cut = await this.#previousCut();
    for (const log of this.#logs.values()) {
      await (cut === undefined ? log.commit() : log.commitWithout(cut));
      await finishRun(this.#environment.disk, log.directory);
    }
    await this.#report(this.#log(name), observer);
  }

  async copyAll(observer: BackupObserver): Promise<void> {
    const { disk } = this.#environment;
    await this.#log(undefined).lock(this.#source.clusterId);
    const result = await this.#copyUpToCut();
    const previous = await this.#previousCut();
    const cut = 'error' in result ? undefined : result.cut;
    if (cut !== undefined) {
      for (const log of this.#logs.values()) await log.commitWith(cut);
      await saveCut(disk, this.#directory, cut);
    }
    for (const log of this.#logs.values()) {
      await (cut !== undefined || previous === undefined ? log.commit() : log.keepBeside(previous));
      if (log.name !== undefined && log.update !== undefined) await finishRun(disk, log.directory);
    }
    if (!('error' in result)) await finishRun(disk, this.#directory);
    for (const log of this.#logs.values())
      await this.#report(log, observer).catch((error: unknown) => this.#fail(log.name, error));
    if ('error' in result && this.#isWhole) throw result.error;
  }

  async unlock(): Promise<void> {
    for (const log of this.#logs.values()) await log.unlock();
  }

  get #isWhole(): boolean {
    return this.failures.size + this.denied.length === 0;
  }

  /** A log that fails does not keep the others from being copied. There is no cut if the source is older than the backup. */
  async #copyUpToCut(): Promise<{ readonly cut?: BackupCut } | { readonly error: unknown }> {
    let due = await this.#copyDefaultLog();
    for (let attempt = 1; attempt <= cutsMax; attempt += 1) {
      for (const name of due)
        await this.#copy(name).catch((error: unknown) => this.#fail(name, error));
      if (!this.#isWhole) return { error: undefined };
      const cut = await this.#source.takeCut().catch((error: unknown) => ({ error }));
      if ('error' in cut) return cut;
      const logs = await this.#extendTo(cut);
      if (!this.#isWhole) return { error: undefined };
      // The catalogue also has the logs that the client may not see. Copying such a log reports that.
      due = [undefined, ...namesIn(this.#log(undefined).update)].filter(
        (name) => !logs.some((log) => log.name === name),
      );
      if (due.length === 0)
        return logs.every(({ end }, i) => end === cut.logs[i]?.end) ? { cut: { logs } } : {};
    }
    const reason = `the logs were trimmed or replaced faster than they were copied, ${cutsMax} times`;
    return { error: new LogLogError('OFFSET_TRIMMED', `${reason}; run the command again`) };
  }

  /** Returns the other logs. The default log comes first, because it lists them and decides on the history. */
  async #copyDefaultLog(): Promise<readonly (string | undefined)[]> {
    try {
      return namesIn(await this.#copy(undefined));
    } catch (error) {
      await this.#fail(undefined, error);
      // A failed listing must not hide the first failure.
      return this.#source.listLogs().catch(() => []);
    }
  }

  /** Omits the logs that have failed, or must be copied again. */
  async #extendTo(cut: Cut): Promise<CopiedEnd[]> {
    const ends: CopiedEnd[] = [];
    for (const given of cut.logs) {
      const end = await this.#log(given.name)
        .extendTo(given)
        .catch((error: unknown) => this.#fail(given.name, error));
      if (end !== undefined) ends.push(end);
    }
    return ends;
  }

  async #copy(name: string | undefined): Promise<BackupUpdate> {
    const update = await this.#log(name).copy();
    if (name === undefined)
      await recordSite(this.#environment.disk, this.#directory, this.#source, update.kept);
    return update;
  }

  #log(name: string | undefined): LogBackup {
    const directory = name === undefined ? this.#directory : logLocation(this.#directory, name);
    const hasMachineLog = name === undefined ? this.#copiesAll : !isMachineLog(name);
    const log =
      this.#logs.get(name) ??
      new LogBackup(
        this.#environment,
        { name, directory },
        {
          describe: () => this.#source.describe(name),
          claim: this.#claim,
          copyNamedLogs: name === undefined ? (staging) => this.#completeIn(staging) : undefined,
          copyMachineLog: hasMachineLog ? () => this.#copyMachineLog(name) : undefined,
        },
      );
    this.#logs.set(name, log);
    return log;
  }

  /** A named log that had only machines has kept them, and the operator may have deleted a machine log. */
  async #copyMachineLog(source: string | undefined): Promise<void> {
    const name = machineLogOf(source);
    if ((await this.#source.listLogs()).includes(name)) await this.#copy(name);
  }

  /** Makes the staged copy of another history a whole backup. The rest of this run tries again what fails, and reports that. */
  async #completeIn(staging: string): Promise<void> {
    const run = new BackupRun(this.#environment, this.#source, staging, this.#claim, true);
    await run.copyAll({ onCopied: async () => undefined }).catch(() => undefined);
    await run.unlock();
  }

  /** A corrupt file counts as missing, so that the run replaces it. */
  #previousCut(): Promise<BackupCut | undefined> {
    return currentCut(this.#environment.disk, this.#directory).catch((error: unknown) => {
      if (!isCorruption(error)) throw error;
      return undefined;
    });
  }

  async #fail(name: string | undefined, error: unknown): Promise<undefined> {
    if (name === undefined && error instanceof OtherHistoryError) throw error;
    if (name !== undefined && (await this.#source.isDenial?.(error))) this.denied.push(name);
    else this.failures.set(name, error);
    return undefined;
  }

  async #report({ name, directory, update }: LogBackup, observer: BackupObserver): Promise<void> {
    if (update === undefined) return;
    await observer.onCopied(name, directory, update);
    const missing = describeMissing(update.coverage).join('; ');
    if (missing !== '')
      throw new LogLogError('OFFSET_TRIMMED', `the backup is incomplete: ${missing}`);
  }
}

function namesIn(update: BackupUpdate | undefined): string[] {
  return logsInCatalogue(update?.state.catalogue ?? []).map(({ name }) => name);
}
