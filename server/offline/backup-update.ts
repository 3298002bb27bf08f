/**
 * Brings a backup up to date with a running log. Normally that appends what is new. A log that reclaims space leaves
 * the backup behind, or fills it with superseded entries; a new copy of the log then replaces it.
 */
import { isDeepStrictEqual } from 'node:util';
import { LogLogError } from '../../proto/errors.js';
import type { ReclaimedRange } from '../../proto/space.js';
import { coversGap } from '../../proto/space.js';
import { scanPage } from '../replica/space/application-entries.js';
import { saveManifest } from '../log/backup-manifest.js';
import { decodeBase } from '../log/base.js';
import type { LogState } from '../log/log-state.js';
import type { Coverage } from '../log/machine-coverage.js';
import { coverageOf } from '../log/machine-coverage.js';
import { membershipAtToJson } from '../log/membership-body.js';
import { isTooLate } from '../log/trim.js';
import { findMember } from '../raft/membership.js';
import type { Membership } from '../raft/types.js';
import { firstIncarnation } from '../raft/types.js';
import type { CopiedLog } from './backup.js';
import { LogCopy, lockBackup, overtaken } from './backup.js';
import { commitReplacement, keptIn, stagingIn } from './backup-replacement.js';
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

/** Throws as `LogCopy.openBackup`, and DATA_CORRUPT if the log has another history than the backup. */
export async function updateBackup(
  environment: OfflineEnvironment,
  directory: string,
  describe: () => Promise<BackupSource>,
): Promise<BackupUpdate> {
  const first = await describe();
  const lock = await lockBackup(environment.disk, directory, first);
  try {
    const backup = new Backup(environment, directory);
    for (let attempt = 1, source = first; ; attempt += 1, source = await describe()) {
      if (source.clusterId !== first.clusterId)
        throw new LogLogError('WRONG_CLUSTER', 'the log was deleted during the backup');
      const update = await backup.update(source);
      if (update !== undefined) return update;
      if (attempt === attemptsMax) {
        const reason = `the log was trimmed faster than it was copied, ${attemptsMax} times`;
        throw new LogLogError('OFFSET_TRIMMED', `${reason}; run the command again`);
      }
    }
  } finally {
    await lock.release();
  }
}

/** A locked directory. */
class Backup {
  readonly #environment: OfflineEnvironment;
  readonly #directory: string;
  /** Where the backup ended before this run. */
  #from: number | undefined;

  constructor(environment: OfflineEnvironment, directory: string) {
    this.#environment = environment;
    this.#directory = directory;
  }

  /** Returns undefined if a trim has overtaken the attempt. */
  async update(source: BackupSource): Promise<BackupUpdate | undefined> {
    const { firstOffset, reclaimed } = source;
    const copy = await LogCopy.openAsIs(this.#environment, this.#directory, source);
    let keepsPrevious: boolean;
    try {
      const from = (this.#from ??= copy.endOffset);
      if (copy.endOffset > source.end) throw endsEarlier(copy.endOffset, source.end);
      // A first copy in place can be resumed. That of a reclaimed log would lack its snapshots until it is complete.
      if (copy.endOffset === 0 && reclaimed === undefined) await copy.begin();
      if (copy.endOffset >= firstOffset) {
        if (!(await unlessOvertaken(source.copyTo(copy)))) return undefined;
        if (!isMostlyReclaimed(copy, source))
          return {
            from,
            end: copy.endOffset,
            state: copy.state,
            coverage: coverageOf(copy.state, copy.firstOffset),
          };
      } else if (!isEmpty(copy)) {
        checkHistory(copy.state, decodeBase(source.base, 'the base of the log'));
        if (!coversGap(reclaimed, copy.endOffset, firstOffset))
          throw overtaken(copy.endOffset, firstOffset);
      }
      keepsPrevious = await hasApplicationEntry(copy, reclaimed?.from ?? firstOffset);
    } finally {
      await copy.close();
    }
    return this.#replace(source, isEmpty(copy) ? undefined : copy.state, keepsPrevious);
  }

  async #replace(
    source: BackupSource,
    previous: LogState | undefined,
    hasOwnEntries: boolean,
  ): Promise<BackupUpdate | undefined> {
    const { disk } = this.#environment;
    const staging = stagingIn(this.#directory);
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
      if (previous !== undefined) checkHistory(previous, state);
      const coverage = coverageOf(state, from);
      const keeps =
        previous !== undefined && (hasOwnEntries || coverage.missingMachines.length > 0);
      await commitReplacement(disk, this.#directory, keeps);
      return { from, end, state, coverage, ...(keeps && { kept: keptIn(this.#directory, from) }) };
    } finally {
      await disk.removeTree(staging);
    }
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

/**
 * The hash chain cannot be followed across a gap. But the state lists every membership since the cluster began, and a
 * restore or a recovery adds one with a random incarnation.
 */
function checkHistory(backup: LogState, later: LogState): void {
  const { endOffset, lastTerm } = backup;
  const shared = later.memberships.filter(({ offset }) => offset < endOffset);
  const term = later.terms.findLast(({ startOffset }) => startOffset < endOffset)?.term;
  const isSame =
    isDeepStrictEqual(shared.map(membershipAtToJson), backup.memberships.map(membershipAtToJson)) &&
    (term === undefined ? (later.terms[0]?.term ?? 0) > lastTerm : term === lastTerm) &&
    !later.memberships.some(
      (each, i) => i >= shared.length && beginsLineage(each, later.memberships[i - 1]),
    );
  if (isSame) return;
  throw new LogLogError(
    'DATA_CORRUPT',
    `the log does not continue the backup, which ends at offset ${endOffset}: the cluster was recovered or ` +
      'restored after it was taken; start a new backup in an empty directory',
  );
}

/** No other change leaves a single member that was not one before. */
function beginsLineage({ members }: Membership, previous: Membership | undefined): boolean {
  const [only] = members;
  if (only === undefined || members.length > 1) return false;
  const known = previous ? findMember(previous, only.id)?.incarnation : firstIncarnation;
  return only.incarnation !== known;
}

function endsEarlier(backupEnd: number, end: number): LogLogError {
  return new LogLogError(
    'DATA_CORRUPT',
    `the backup ends at offset ${backupEnd}, but the log ends at ${end}: the cluster was recovered or restored ` +
      'after it was taken; start a new backup in an empty directory',
  );
}
