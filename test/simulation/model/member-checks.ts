/** What has to hold between the nodes while members change, whoever of them is up. */
import { checkElectable, demand, isElectable, isMajority } from '../../server/raft/invariants.js';
import type { Voter } from '../../server/raft/invariants.js';
import { isUpToDate } from '../../../server/raft/raft-log.js';
import type { LogEnd, Membership, NodeId } from '../../../server/raft/types.js';

/** `holds` tells which nodes have on disk all that is committed. */
export function checkMembers(
  nodes: readonly Voter[],
  committed: Membership,
  holds: (id: NodeId) => boolean,
): void {
  const isChanging = committed.previousVoters.length > 0;
  const isHeld = isChanging
    ? !isMajority(committed, (id) => !holds(id))
    : isMajority(committed, holds);
  demand(isHeld, 'a quorum holds what is committed');
  for (const up of subsetsOf(nodes)) {
    const isUp = (id: NodeId) => up.some((node) => node.id === id);
    const isQuorum = ({ membership, isAdmitted }: Voter) =>
      isAdmitted && isMajority(membership, isUp);
    if (isMajority(committed, isUp) && up.every(isQuorum)) checkElectable(up);
  }
}

/** No handshake can report more than `committed`, so this covers every order of handshakes. */
export function checkWitnesses(nodes: readonly Voter[], committed: LogEnd): void {
  const isBlocked = (node: Voter): boolean =>
    !isUpToDate(node, committed) && isElectable(node, nodes);
  demand(!nodes.some(isBlocked), 'a witness blocks no election that Raft allows');
}

function subsetsOf<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: 2 ** items.length }, (_, bits) =>
    items.filter((_item, index) => (bits & (1 << index)) !== 0),
  );
}
