/** Finds a restore or recovery in the memberships of a log, so that it is known for data of every release. */
import type { MembershipAt } from '../raft/types.js';
import { firstIncarnation } from '../raft/types.js';

/**
 * Returns the offset at which the log was first restored or recovered. Both append a membership whose only member is a new
 * incarnation. No other change does, because the leader that appends it is a member before and after.
 */
export function firstRestoreIn(memberships: readonly MembershipAt[]): number | undefined {
  return memberships.find(({ members }, index) => {
    const [only] = members;
    if (only === undefined || members.length > 1 || only.incarnation === firstIncarnation)
      return false;
    const before = memberships[index - 1]?.members ?? [];
    return !before.some(
      ({ id, incarnation }) => id === only.id && incarnation === only.incarnation,
    );
  })?.offset;
}
