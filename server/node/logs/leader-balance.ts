/** Spreads the leaders of named logs. Every node computes the same transfer, and the leader concerned executes it. */
import type { NodeId } from '../../raft/types.js';

export interface LedLog {
  readonly key: string;
  readonly leader: NodeId;
  /** Empty if the leader must stay. */
  readonly successors: readonly NodeId[];
}

export interface Transfer {
  readonly key: string;
  readonly to: NodeId;
}

/**
 * Finds a chain of transfers from a node to one that leads at least two logs fewer, and returns its last link. The
 * two nodes may share no log, which is why a single transfer is not always enough. The shortest chain comes first, so
 * each transfer shortens it or evens out two nodes.
 */
export function nextTransfer(logs: readonly LedLog[]): Transfer | undefined {
  const ledBy = (node: NodeId): readonly LedLog[] => logs.filter(({ leader }) => leader === node);
  const leaders = [...new Set(logs.map(({ leader }) => leader))].toSorted();
  const counts = new Map(leaders.map((node) => [node, ledBy(node).length]));
  for (const level of [...new Set(counts.values())].toSorted((a, b) => b - a)) {
    // Breadth-first search: a Set also iterates over the nodes that are added meanwhile.
    const reached = new Set(leaders.filter((node) => counts.get(node) === level));
    for (const node of reached) {
      for (const { key, successors } of ledBy(node)) {
        const to = successors.find((successor) => (counts.get(successor) ?? 0) <= level - 2);
        if (to !== undefined) return { key, to };
        for (const successor of successors) reached.add(successor);
      }
    }
  }
  return undefined;
}
