/**
 * Brings a backup up to date with a running log. Normally that appends what is new. A log that reclaims space leaves
 * the backup behind, or fills it with superseded entries; a new copy of the log then replaces it. So it does after a
 * restore or a recovery, and the old backup is then kept.
 */
import { join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import type { ReclaimedRange } from '../../proto/space.js';
import { coversGap } from '../../proto/space.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import { scanPage } from '../replica/space/application-entries.js';
import { saveManifest } from '../log/backup-manifest.js';
import { decodeBase } from '../log/base.js';
import type { LogState } from '../log/log-state.js';
import type { Coverage } from '../log/machine-coverage.js';
import { coverageOf } from '../log/machine-coverage.js';
import { isTooLate } from '../log/trim.js';
import type { CopiedLog } from './backup.js';
import { LogCopy, overtaken } from './backup.js';
import { continues, isMismatch, newLineageIn, OtherHistoryError } from './backup-history.js';
import { lockBackup, prepareBackup } from './backup-lock.js';
import { beginRun, finishRun } from './backup-progress.js';
import { commitReplacement, historyName, keptIn, stagingIn } from './backup-replacement.js';
import type { OfflineEnvironment } from './offline-log.js';

/** A node delays reclaiming for a reader, so an attempt is rarely overtaken after its first page. */
const attemptsMax = 20;

/** A running log at one moment. */
export interface BackupSource extends CopiedLog {
  /** Determined after the base, so that the log up to here has the snapshots that allowed the trim. */
  readonly end: number;
  readonly reclaimed: ReclaimedRange | undefined;
  /** Appends the log up to `end`. Throws OFFSET_TRIMMED. */
  copyTo(copy: LogCopy): Promise<void>;
}

export interface BackupUpdate {
  /** The offset range that this run copied. */
  readonly from: number;
  readonly end: number;
  readonly state: LogState;
  /** A manual trim can remove the latest snapshot of a machine. */
  readonly coverage: Coverage;
  /** Where the previous backup is now, if it was replaced and has entries that the log no longer has. */
  readonly kept?: string;
}

/** Backs up the named logs in the catalogue of `state` below `directory`. */
export type CopyNamedLogs = (directory: string, state: LogState) => Promise<void>;

/**
 * With `copyNamedLogs`, a new history replaces the old one only when its named logs are copied too. The caller
 * then holds the lock of `lockBackup` for its whole run, updates the named logs, and calls `finishRun`.
 *
 * Throws as `LogCopy.openBackup`, and DATA_CORRUPT if the log has another history than the backup, but no new lineage.
 */
export async function updateBackup(
  environment: OfflineEnvironment,
  directory: string,
  describe: () => Promise<BackupSource>,
  copyNamedLogs?: CopyNamedLogs,
): Promise<BackupUpdate> {
  const first = await describe();
  const lock =
    copyNamedLogs === undefined
      ? await lockBackup(environment.disk, directory, first.clusterId)
      : undefined;
  try {
    await prepareBackup(environment.disk, directory, first);
    await beginRun(environment.disk, directory);
    const backup = new Backup(environment, directory, copyNamedLogs);
    for (let attempt = 1, source = first; ; attempt += 1, source = await describe()) {
      if (source.clusterId !== first.clusterId)
        throw new LogLogError('WRONG_CLUSTER', 'the log was deleted during the backup');
      const update = await backup.update(source);
      if (update !== undefined) {
        if (copyNamedLogs === undefined) await finishRun(environment.disk, directory);
        return update;
      }
      if (attempt === attemptsMax) {
        const reason = `the log was trimmed faster than it was copied, ${attemptsMax} times`;
        throw new LogLogError('OFFSET_TRIMMED', `${reason}; run the command again`);
      }
    }
  } finally {
    await lock?.release();
  }
}

/** Why a backup must be replaced instead of extended. */
interface Obstacle {
  readonly obstacle: 'reclaiming' | 'history';
  /** Whether the backup has entries of the application that the log has lost. */
  readonly hasOwnEntries?: boolean;
  readonly cause?: unknown;
}

/** A locked directory. */
class Backup {
  readonly #environment: OfflineEnvironment;
  readonly #directory: string;
  readonly #copyNamedLogs: CopyNamedLogs | undefined;
  /** Where the backup ended before this run. */
  #from: number | undefined;

  constructor(environment: OfflineEnvironment, directory: string, copyNamedLogs?: CopyNamedLogs) {
    this.#copyNamedLogs = copyNamedLogs;
    this.#environment = environment;
    this.#directory = directory;
  }

  /** Returns undefined if a trim has overtaken the attempt. */
  async update(source: BackupSource): Promise<BackupUpdate | undefined> {
    const copy = await LogCopy.openAsIs(this.#environment, this.#directory, source);
    let outcome: BackupUpdate | Obstacle | undefined;
    try {
      outcome = await this.#extend(copy, source);
    } catch (error) {
      if (isEmpty(copy) || !isMismatch(error)) throw error;
      outcome = { obstacle: 'history', cause: error };
    } finally {
      await copy.close();
    }
    if (outcome === undefined || !('obstacle' in outcome)) return outcome;
    return this.#replace(source, isEmpty(copy) ? undefined : copy.state, outcome);
  }

  async #extend(copy: LogCopy, source: BackupSource): Promise<BackupUpdate | Obstacle | undefined> {
    const { firstOffset, reclaimed } = source;
    const from = (this.#from ??= copy.endOffset);
    if (copy.endOffset > source.end) return { obstacle: 'history' };
    // A first copy in place can be resumed. That of a reclaimed log would lack its snapshots until it is complete.
    if (copy.endOffset === 0 && reclaimed === undefined) await copy.begin();
    if (copy.endOffset >= firstOffset) {
      if (!(await unlessOvertaken(source.copyTo(copy)))) return undefined;
      const { endOffset: end, state } = copy;
      if (!isMostlyReclaimed(copy, source))
        return { from, end, state, coverage: coverageOf(state, copy.firstOffset) };
    } else if (!isEmpty(copy)) {
      if (!continues(copy.state, decodeBase(source.base, 'the base of the log')))
        return { obstacle: 'history' };
      if (!coversGap(reclaimed, copy.endOffset, firstOffset))
        throw overtaken(copy.endOffset, firstOffset);
    }
    const hasOwnEntries = await hasApplicationEntry(copy, reclaimed?.from ?? firstOffset);
    return { obstacle: 'reclaiming', hasOwnEntries };
  }

  async #replace(
    source: BackupSource,
    previous: LogState | undefined,
    reason: Obstacle,
  ): Promise<BackupUpdate | undefined> {
    const { disk } = this.#environment;
    const directory = this.#directory;
    const staging = stagingIn(directory);
    try {
      await disk.makeDirectory(staging);
      await saveManifest(disk, staging, source);
      const copy = await LogCopy.openRestored(this.#environment, staging, source);
      try {
        if (!(await unlessOvertaken(source.copyTo(copy)))) return undefined;
      } finally {
        await copy.close();
      }
      const { state, firstOffset: from, endOffset: end } = copy;
      const update = { from, end, state, coverage: coverageOf(state, from) };
      if (
        previous !== undefined &&
        (reason.obstacle === 'history' || !continues(previous, state))
      ) {
        const history = await this.#historyName(previous, state, reason);
        if (this.#copyNamedLogs !== undefined) {
          await disk.makeDirectory(join(staging, replicasDirectoryName));
          await this.#copyNamedLogs(staging, state);
        }
        await commitReplacement(disk, directory, { history });
        return { ...update, kept: join(directory, history) };
      }
      const keeps =
        previous !== undefined &&
        (reason.hasOwnEntries === true || update.coverage.missingMachines.length > 0);
      await commitReplacement(disk, directory, keeps ? 'keep' : 'remove');
      return { ...update, ...(keeps && { kept: keptIn(directory, from) }) };
    } finally {
      await disk.removeTree(staging);
    }
  }

  /** Each lineage displaces a backup only once, so two restored copies of a cluster cannot take turns in one directory. */
  async #historyName(previous: LogState, state: LogState, { cause }: Obstacle): Promise<string> {
    const incarnation = newLineageIn(state, previous);
    const names = await this.#environment.disk.list(this.#directory);
    if (incarnation === undefined || names.some((name) => name.endsWith(`-${incarnation}`)))
      throw new OtherHistoryError(previous, cause);
    return historyName(previous.lastTimeMs, incarnation);
  }
}

async function unlessOvertaken(copying: Promise<void>): Promise<boolean> {
  try {
    await copying;
    return true;
  } catch (error) {
    if (isTooLate(error)) return false;
    throw error;
  }
}

function isEmpty({ firstOffset, endOffset }: LogCopy): boolean {
  return firstOffset === endOffset;
}

/** Replacing a backup only then keeps it below twice the live log, and at most doubles what is copied. */
function isMostlyReclaimed(copy: LogCopy, { firstOffset, reclaimed }: BackupSource): boolean {
  if (reclaimed === undefined || reclaimed.to < firstOffset) return false;
  const reclaimedBytes = firstOffset - Math.max(reclaimed.from, copy.firstOffset);
  return 2 * reclaimedBytes > copy.endOffset - copy.firstOffset;
}

async function hasApplicationEntry({ store }: LogCopy, before: number): Promise<boolean> {
  // Everything in a backup is committed, but after a crash its checkpoint may not say so.
  store.commit(store.endOffset);
  for (let offset = store.log.firstOffset; offset < Math.min(before, store.endOffset);) {
    const { next, found } = await scanPage(store, offset);
    if (found !== undefined) return found.offset < before;
    offset = next;
  }
  return false;
}
