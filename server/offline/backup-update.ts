/**
 * Brings a backup up to date with a log. Normally that appends what is new. A log that reclaims space leaves
 * the backup behind, or fills it with superseded entries; a new copy of the log then replaces it. So it does after a
 * restore or a recovery, and the old backup is then kept.
 */
import { join } from 'node:path';
import type { Chain } from '../../proto/batch.js';
import { decodeBatch, nextChain } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import type { ReclaimedRange } from '../../proto/space.js';
import { coversGap } from '../../proto/space.js';
import { replicasDirectoryName } from '../identity/replica-label.js';
import { findEntryIn } from '../log/old-records.js';
import { saveManifest } from '../log/backup-manifest.js';
import { decodeBase } from '../log/base.js';
import type { LogState } from '../log/log-state.js';
import type { Coverage } from '../log/machine-coverage.js';
import { coverageOf } from '../log/machine-coverage.js';
import { hasLeavingMachines } from '../log/role.js';
import { isTooLate } from '../log/trim.js';
import type { CopiedLog } from './backup.js';
import { LogCopy, overtaken } from './backup.js';
import { checkBackup, withDamageAdvice } from './backup-check.js';
import {
  continues,
  hasLineageFrom,
  historyName,
  isMismatch,
  OtherHistoryError,
} from './backup-history.js';
import { prepareBackup } from './backup-lock.js';
import { checkpointedState } from './backup-origin.js';
import { beginRun } from './backup-progress.js';
import {
  commitReplacement,
  earlierHistories,
  keptIn,
  saveRetirement,
  stagingIn,
} from './backup-replacement.js';
import type { Claim } from './backup-sites.js';
import type { OfflineEnvironment } from './offline-log.js';

/** A node delays reclaiming for a reader, so an attempt is rarely overtaken after its first page. */
const attemptsMax = 20;

/** A log at one moment. */
export interface BackupSource extends CopiedLog {
  /** Determined after the base, so that the log up to here has the snapshots that allowed the trim. */
  readonly end: number;
  /** The chain value at `end`, if it is known. It reveals another history of the same length. */
  readonly endChain?: Chain | undefined;
  /** Whether the source may be a volume snapshot, and so older than the backup. */
  readonly mayBeSnapshot?: boolean;
  readonly reclaimed: ReclaimedRange | undefined;
  /** Appends the log up to exactly `end`, which may be that of a later cut. Throws OFFSET_TRIMMED. */
  copyTo(copy: LogCopy, end: number): Promise<void>;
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

export interface CopiedUpdate extends BackupUpdate {
  /** The log as it was when its base was read. */
  readonly source: BackupSource;
  /** Set if the copy is in the staging directory. The caller commits it. */
  readonly isStaged?: boolean;
}

export interface UpdateRequest {
  /** The log as the caller has found it. After a trim, `describe` finds it again. */
  readonly first: BackupSource;
  readonly describe: () => Promise<BackupSource>;
  readonly claim: Claim;
  /** Makes a directory that has the default log a whole backup. A new history replaces the old one only after that. */
  readonly copyNamedLogs?: ((directory: string) => Promise<void>) | undefined;
  /** Backs up the log to which a migration has moved the machines. It runs while this backup can still restore them. */
  readonly copyMachineLog?: (() => Promise<void>) | undefined;
}

/**
 * The caller holds the lock of `lockBackup`, and calls `finishRun`. Throws OFFSET_TRIMMED if the log no longer has what
 * follows the backup, and DATA_CORRUPT if the backup is damaged or has a history that the log may not displace.
 */
export async function updateBackup(
  environment: OfflineEnvironment,
  directory: string,
  request: UpdateRequest,
): Promise<CopiedUpdate> {
  const { first, describe } = request;
  await prepareBackup(environment.disk, directory, first);
  await beginRun(environment.disk, directory);
  const backup = new Backup(environment, directory, request);
  for (let attempt = 1, source = first; ; attempt += 1, source = await describe()) {
    if (source.clusterId !== first.clusterId)
      throw new LogLogError('WRONG_CLUSTER', 'the log was deleted during the backup');
    const update = await backup.update(source);
    if (update !== undefined) return { ...update, source };
    if (attempt === attemptsMax) {
      const reason = `the log was trimmed faster than it was copied, ${attemptsMax} times`;
      throw new LogLogError('OFFSET_TRIMMED', `${reason}; run the command again`);
    }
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
  readonly #copyNamedLogs: UpdateRequest['copyNamedLogs'];
  readonly #copyMachineLog: UpdateRequest['copyMachineLog'];
  readonly #claim: Claim;
  /** Where the backup ended before this run. */
  #from: number | undefined;

  constructor(
    environment: OfflineEnvironment,
    directory: string,
    { claim, copyNamedLogs, copyMachineLog }: UpdateRequest,
  ) {
    this.#copyMachineLog = copyMachineLog;
    this.#claim = claim;
    this.#copyNamedLogs = copyNamedLogs;
    this.#environment = environment;
    this.#directory = directory;
  }

  /** Returns undefined if a trim has overtaken the attempt. */
  async update(source: BackupSource): Promise<Omit<CopiedUpdate, 'source'> | undefined> {
    const advise = (error: unknown): never => {
      throw withDamageAdvice(error, this.#directory);
    };
    const copy = await LogCopy.openAsIs(this.#environment, this.#directory, source).catch(advise);
    let outcome: BackupUpdate | Obstacle | undefined;
    try {
      outcome = await this.#extend(copy, source);
    } catch (error) {
      if (isEmpty(copy) || !isMismatch(error)) throw error;
      outcome = { obstacle: 'history', cause: error };
    } finally {
      await copy.close();
    }
    if (outcome === undefined) return undefined;
    if ('obstacle' in outcome)
      return this.#replace(source, isEmpty(copy) ? undefined : copy.state, outcome);
    await checkBackup(copy.store.files).catch(advise);
    return outcome;
  }

  async #extend(copy: LogCopy, source: BackupSource): Promise<BackupUpdate | Obstacle | undefined> {
    const { firstOffset, reclaimed } = source;
    const from = (this.#from ??= copy.endOffset);
    const extended = (): BackupUpdate => {
      const { endOffset: end, state } = copy;
      return { from, end, state, coverage: coverageOf(state, copy.firstOffset) };
    };
    if (copy.endOffset > source.end)
      return (await hasSnapshot(copy, source)) ? extended() : { obstacle: 'history' };
    const { endChain = copy.state.endChain } = source;
    if (copy.endOffset === source.end && copy.state.endChain !== endChain)
      return { obstacle: 'history' };
    copy.acceptsNewLineage = this.#claim.mayExtend || from === 0;
    if (hasLeavingMachines(copy.state)) copy.beforeSeparation = this.#copyMachineLog;
    // A first copy in place can be resumed. That of a reclaimed log would lack its snapshots until it is complete.
    if (copy.endOffset === 0 && reclaimed === undefined) await copy.begin();
    if (copy.endOffset >= firstOffset) {
      if (!(await unlessOvertaken(source.copyTo(copy, source.end)))) return undefined;
      if (!isMostlyReclaimed(copy, source)) return extended();
    } else if (!isEmpty(copy)) {
      const base = decodeBase(source.base, 'the base of the log');
      if (!continues(copy.state, base)) return { obstacle: 'history' };
      if (!coversGap(reclaimed, copy.endOffset, firstOffset)) {
        if (base.dataEnd > copy.endOffset) throw overtaken(copy.endOffset, firstOffset);
        // The backup lacks no entry, but its hash chain cannot continue across the gap.
        return { obstacle: 'reclaiming', hasOwnEntries: copy.state.dataEnd > copy.firstOffset };
      }
    }
    const hasOwnEntries = await hasApplicationEntry(copy, reclaimed?.from ?? firstOffset);
    return { obstacle: 'reclaiming', hasOwnEntries };
  }

  async #replace(
    source: BackupSource,
    previous: LogState | undefined,
    reason: Obstacle,
  ): Promise<Omit<CopiedUpdate, 'source'> | undefined> {
    const { disk } = this.#environment;
    const directory = this.#directory;
    const staging = stagingIn(directory);
    let isStaged = false;
    try {
      await disk.makeDirectory(staging);
      await saveManifest(disk, staging, source);
      const copy = await LogCopy.openRestored(this.#environment, staging, source);
      try {
        if (!(await unlessOvertaken(source.copyTo(copy, source.end)))) return undefined;
      } finally {
        await copy.close();
      }
      const { state, firstOffset: from, endOffset: end } = copy;
      const update = { from, end, state, coverage: coverageOf(state, from) };
      if (
        previous !== undefined &&
        (reason.obstacle === 'history' || !continues(previous, state))
      ) {
        const earlier = await Promise.all(
          (await earlierHistories(disk, directory)).map(async (name) => ({
            name,
            state: await checkpointedState(disk, join(directory, name)),
          })),
        );
        const history = historyName(previous, state, earlier, this.#claim);
        if (history === undefined) throw new OtherHistoryError(previous, reason.cause);
        await saveRetirement(disk, directory, { history });
        if (this.#copyNamedLogs === undefined) isStaged = true;
        else {
          await disk.makeDirectory(join(staging, replicasDirectoryName));
          await this.#copyNamedLogs(staging);
          await commitReplacement(disk, directory);
        }
        return { ...update, isStaged, kept: join(directory, history) };
      }
      if (previous !== undefined && hasLeavingMachines(previous) && !hasLeavingMachines(state))
        await this.#copyMachineLog?.();
      const keeps =
        previous !== undefined &&
        (reason.hasOwnEntries === true || update.coverage.missingMachines.length > 0);
      await saveRetirement(disk, directory, keeps ? 'keep' : 'remove');
      // No cut can refer to an empty backup.
      if (previous === undefined) await commitReplacement(disk, directory);
      else isStaged = true;
      return { ...update, isStaged, ...(keeps && { kept: keptIn(directory, from) }) };
    } finally {
      if (!isStaged) await disk.removeTree(staging);
    }
  }
}

/** Whether the source is an earlier state of the lineage that the backup has. */
async function hasSnapshot(
  copy: LogCopy,
  { end, endChain, mayBeSnapshot }: BackupSource,
): Promise<boolean> {
  if (mayBeSnapshot !== true || endChain === undefined) return false;
  if (end < copy.firstOffset || hasLineageFrom(copy.state, end)) return false;
  const next = decodeBatch((await copy.store.log.read(end, 1, copy.endOffset)).bytes, 0);
  return next.ok && nextChain(endChain, next.batch.headerBytes) === next.batch.header.chain;
}

export async function unlessOvertaken(copying: Promise<void>): Promise<boolean> {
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
  const { role, cursors, endOffset } = store.tip;
  if (role?.holds === 'machines') return false;
  const { firstOffset } = store.log;
  const { from = Infinity, to = 0 } = role?.obsolete ?? {};
  const start = from <= firstOffset ? Math.max(firstOffset, to) : firstOffset;
  for (let offset = start; offset < Math.min(before, endOffset);) {
    const { bytes, next } = await store.log.read(offset, 2 ** 20, endOffset);
    const found = findEntryIn(bytes, cursors);
    if (found !== undefined) return found < before;
    offset = next;
  }
  return false;
}
