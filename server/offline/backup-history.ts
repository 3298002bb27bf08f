/** Decides whether a log continues its backup, and whether a restore or a recovery explains why it does not. */
import { isDeepStrictEqual } from 'node:util';
import type { Batch } from '../../proto/batch.js';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import type { LogState } from '../log/log-state.js';
import { membershipAtToJson, membershipIn } from '../log/membership-body.js';
import { findMember } from '../raft/membership.js';
import type { Membership } from '../raft/types.js';
import { firstIncarnation } from '../raft/types.js';
import type { Claim } from './backup-sites.js';

/**
 * The hash chain cannot be followed across a gap. But the state lists every membership since the cluster began, and a
 * restore or a recovery adds one with a random incarnation.
 */
export function continues(backup: LogState, later: LogState): boolean {
  const { endOffset, lastTerm } = backup;
  const shared = later.memberships.filter(({ offset }) => offset < endOffset);
  const term = later.terms.findLast(({ startOffset }) => startOffset < endOffset)?.term;
  return (
    isDeepStrictEqual(shared.map(membershipAtToJson), backup.memberships.map(membershipAtToJson)) &&
    (term === undefined ? (later.terms[0]?.term ?? 0) > lastTerm : term === lastTerm) &&
    newLineageIn(later, backup) === undefined
  );
}

/** The incarnation that began the lineage of `log`, unless the backup knows that lineage or the log was never restored. */
function newLineageIn(log: LogState, backup: LogState): number | undefined {
  const latest = founderIncarnations(log).at(-1);
  return latest === undefined || founderIncarnations(backup).includes(latest) ? undefined : latest;
}

/** Whether a lineage begins at or after `offset`. */
export function hasLineageFrom({ memberships }: LogState, offset: number): boolean {
  return memberships.some(
    (each, i) =>
      each.offset >= offset && founderIncarnation(each, memberships[i - 1]) !== undefined,
  );
}

/** Whether a lineage begins in `batches`, which follow `state`. */
export function beginsLineage(state: LogState, batches: readonly Batch[]): boolean {
  const added = batches.flatMap(({ header, body }) =>
    header.kind === 'membership' ? [membershipIn(body)] : [],
  );
  return added.some(
    (each, i) => founderIncarnation(each, added[i - 1] ?? state.memberships.at(-1)) !== undefined,
  );
}

/** A backup that was set aside. */
export interface EarlierHistory {
  readonly name: string;
  /** Undefined if it has no readable checkpoint. */
  readonly state: LogState | undefined;
}

/**
 * Names the subdirectory for a backup that `log` displaces, or returns undefined if it may not. The earlier subdirectories keep
 * two copies of a cluster from taking turns. DAY is that of the backup's last batch.
 *
 * - `previous-DAY-N`: The lineage that incarnation N began was new to the directory.
 * - `previous-DAY-0-N`: A displaced lineage has returned, so that of N was a second copy. It never returns.
 * - `previous-DAY-1-TIME`: A node has run in a copy of the data directory, which forks the log within one lineage.
 */
export function historyName(
  backup: LogState,
  log: LogState,
  earlier: readonly EarlierHistory[],
  claim: Claim,
): string | undefined {
  const prefix = `previous-${new Date(backup.lastTimeMs).toISOString().slice(0, 10)}`;
  const isNamed = (suffix: string): boolean => earlier.some(({ name }) => name.endsWith(suffix));
  const [arriving, leaving] = [newLineageIn(log, backup), newLineageIn(backup, log)];
  if (arriving !== undefined) {
    const wasHere =
      isNamed(`-${arriving}`) ||
      earlier.some(({ state }) => state && founderIncarnations(state).includes(arriving));
    if (!wasHere) return `${prefix}-${arriving}`;
    if (leaving === undefined || isNamed(`-0-${arriving}`)) return undefined;
  }
  const [isAllowed, suffix] =
    leaving === undefined
      ? [claim.mayReplaceFork, `-1-${backup.lastTimeMs}`]
      : [claim.mayReturn, `-0-${leaving}`];
  return isAllowed === true && !isNamed(suffix) ? `${prefix}${suffix}` : undefined;
}

/** Whether reading or appending at the end of a backup has failed because the log has other batches there. */
export function isMismatch(error: unknown): boolean {
  return error instanceof LogLogError && ['DATA_CORRUPT', 'OFFSET_INVALID'].includes(error.code);
}

/** The backup cannot be continued or set aside, so nothing more may be written to its directory. */
export class OtherHistoryError extends LogLogError {
  static {
    identifyAcrossCopies(this, 'OtherHistoryError');
  }

  constructor({ endOffset }: LogState, cause?: unknown) {
    super(
      'DATA_CORRUPT',
      `the log does not continue the backup, which ends at offset ${endOffset}: the backup is damaged or belongs to a ` +
        'restored copy of this cluster, or the cluster was reverted; start a new backup in an empty directory',
      { cause },
    );
  }
}

function founderIncarnations({ memberships }: LogState): number[] {
  return memberships.flatMap((each, i) => founderIncarnation(each, memberships[i - 1]) ?? []);
}

/** Only the start of a lineage leaves a single member that was not one before. */
function founderIncarnation(
  { members }: Membership,
  previous: Membership | undefined,
): number | undefined {
  const [only] = members;
  if (only === undefined || members.length > 1) return undefined;
  const known = previous ? findMember(previous, only.id)?.incarnation : firstIncarnation;
  return only.incarnation === known ? undefined : only.incarnation;
}
