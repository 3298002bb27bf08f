/** The backup of one log during a run. Its directory stays locked from the first copy until the run has ended. */
import { LogLogError } from '../../proto/errors.js';
import type { CutEnd } from '../../proto/logs.js';
import type { DirectoryLock } from '../disk/disk.js';
import { coverageOf } from '../log/machine-coverage.js';
import { hasLeavingMachines } from '../log/role.js';
import { LogCopy } from './backup.js';
import type { BackupCut, CopiedEnd } from './backup-cut.js';
import { saveMark } from './backup-cut.js';
import { isMismatch } from './backup-history.js';
import { lockBackup } from './backup-lock.js';
import {
  commitReplacement,
  keepUncut,
  removeUncut,
  settleReplacement,
  stagingIn,
} from './backup-replacement.js';
import type { BackupUpdate, CopiedUpdate, UpdateRequest } from './backup-update.js';
import { unlessOvertaken, updateBackup } from './backup-update.js';
import type { OfflineEnvironment } from './offline-log.js';

export class LogBackup {
  /** Undefined for the default log. */
  readonly name: string | undefined;
  readonly directory: string;
  readonly #environment: OfflineEnvironment;
  readonly #request: Omit<UpdateRequest, 'first'>;
  #lock: DirectoryLock | undefined;
  /** Undefined unless the last attempt to copy the log has succeeded. */
  #copied: CopiedUpdate | undefined;
  /** What the attempts of this run have done to the backup in place. */
  #done: Pick<Partial<BackupUpdate>, 'from' | 'kept'> = {};

  constructor(
    environment: OfflineEnvironment,
    { name, directory }: Pick<LogBackup, 'name' | 'directory'>,
    request: Omit<UpdateRequest, 'first'>,
  ) {
    this.name = name;
    this.directory = directory;
    this.#environment = environment;
    this.#request = request;
  }

  /** What the whole run has done. */
  get update(): BackupUpdate | undefined {
    const copied = this.#copied;
    return copied?.isStaged === true ? copied : copied && { ...copied, ...this.#done };
  }

  /** Throws as `lockBackup`. */
  async lock(clusterId: string): Promise<void> {
    this.#lock ??= await lockBackup(this.#environment.disk, this.directory, clusterId);
  }

  /** After a failure, a staged copy would occupy disk space until the next run. That run also repeats what fails here. */
  async unlock(): Promise<void> {
    if (this.#copied?.isStaged === true)
      await settleReplacement(this.#environment.disk, this.directory).catch(() => undefined);
    await this.#lock?.release();
  }

  /** Copies the log as it is now. A replacement is only staged. Throws as `updateBackup`. */
  async copy(): Promise<BackupUpdate> {
    this.#copied = undefined;
    const first = await this.#request.describe();
    await this.lock(first.clusterId);
    const copied = await updateBackup(this.#environment, this.directory, {
      ...this.#request,
      first,
    });
    const { from, kept, isStaged } = copied;
    if (isStaged !== true) this.#done = { from, ...(kept && { kept }), ...this.#done };
    return (this.#copied = copied);
  }

  /**
   * Copies the rest of the log up to a cut that was taken after `copy`. Returns undefined if the log must be copied and cut again,
   * because its base has moved past the copy or it was replaced. Only a volume snapshot can end before its backup.
   */
  async extendTo(cut: CutEnd): Promise<CopiedEnd | undefined> {
    const copied = this.#copied;
    if (copied?.source.clusterId !== cut.clusterId) return undefined;
    const { source, isStaged } = copied;
    const directory = isStaged === true ? stagingIn(this.directory) : this.directory;
    const copy = await LogCopy.openAsIs(this.#environment, directory, source);
    try {
      // Only `copy` knows what must precede a new lineage, or the end of a migration.
      copy.acceptsNewLineage = false;
      if (hasLeavingMachines(copy.state))
        copy.beforeSeparation = () =>
          Promise.reject(new LogLogError('OFFSET_TRIMMED', 'the machines have moved'));
      if (!(await unlessOvertaken(source.copyTo(copy, cut.end)))) return undefined;
    } catch (error) {
      if (isMismatch(error)) return undefined;
      throw error;
    } finally {
      await copy.close();
    }
    const { state, firstOffset, endOffset: end } = copy;
    this.#copied = { ...copied, end, state, coverage: coverageOf(state, firstOffset) };
    if (end !== cut.end && (end < cut.end || source.mayBeSnapshot !== true)) return undefined;
    return { ...cut, end, firstOffset, chain: state.endChain, timeMs: state.lastTimeMs };
  }

  /** Lets a staged copy take effect at the moment at which `cut` is saved. */
  async commitWith(cut: BackupCut): Promise<void> {
    if (this.#copied?.isStaged !== true) return;
    await saveMark(this.#environment.disk, stagingIn(this.directory), 'commits-with', cut);
  }

  /** Puts a staged copy in place of the old one. */
  async commit(): Promise<void> {
    const { disk } = this.#environment;
    if (this.#copied?.isStaged === true) await commitReplacement(disk, this.directory);
    else if (this.#copied !== undefined) await removeUncut(disk, this.directory);
  }

  /** For a run that has failed. The old copy stays, because the cut needs it. */
  async keepBeside(cut: BackupCut): Promise<void> {
    await this.#markIfAheadOf(cut);
    if (this.#copied?.isStaged !== true) return this.commit();
    await keepUncut(this.#environment.disk, this.directory);
    const { kept: _kept, ...uncut } = this.#copied;
    this.#copied = uncut;
  }

  /** For a run of this log alone, which takes no cut. Its user may never take one again, so the old copy is not kept. */
  async commitWithout(cut: BackupCut): Promise<void> {
    if (this.#copied?.isStaged !== true) await this.#markIfAheadOf(cut);
    else await saveMark(this.#environment.disk, this.directory, 'ahead-of', cut);
    await this.commit();
  }

  /** A restore then asks whether to give up the cut or these entries. */
  async #markIfAheadOf(cut: BackupCut): Promise<void> {
    const { end = 0 } = cut.logs.find(({ name }) => name === this.name) ?? {};
    if ((this.#copied?.state.dataEnd ?? 0) > end)
      await saveMark(this.#environment.disk, this.directory, 'ahead-of', cut);
  }
}
