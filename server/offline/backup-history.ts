/** Decides whether a log continues its backup, and whether a restore or a recovery explains why it does not. */
import { isDeepStrictEqual } from 'node:util';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import type { LogState } from '../log/log-state.js';
import { membershipAtToJson } from '../log/membership-body.js';
import { findMember } from '../raft/membership.js';
import type { Membership } from '../raft/types.js';
import { firstIncarnation } from '../raft/types.js';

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
export function newLineageIn(log: LogState, backup: LogState): number | undefined {
  const latest = founderIncarnations(log).at(-1);
  return latest === undefined || founderIncarnations(backup).includes(latest) ? undefined : latest;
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
