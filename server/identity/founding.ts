/**
 * How the nodes of a new cluster agree that it begins, and how a node without data finds out whether it
 * is one of its founders or a replaced node of a cluster that exists.
 *
 * Each node draws a random number for its disk. Once it has heard the numbers of all others, it announces
 * the list of them, and once all have announced the same list, the cluster begins. Its id is the hash of
 * that list. A member keeps the list: a node that comes late and still has its number has promised
 * nothing yet, and votes like the others. One with another number has lost its disk, and may have
 * forgotten votes and entries.
 *
 * All nodes have to answer, because a silent one may be the only member that is left. No two lists can
 * both be agreed on: when a disk is lost, every node replaces the old number by the new one, and none
 * goes back.
 */
import type { NodeId } from '../raft/types.js';

/** The number of each founder's disk, by node. */
export type Founders = Readonly<Record<NodeId, string>>;

/** Nodes connect only if they have both in common. */
export interface ClusterKey {
  /** 64 hexadecimal digits. */
  readonly clusterId: string;
  /** A random number, which changes only when a lost majority is given up. */
  readonly lineage: number;
}

/** What a node tells the others about itself. */
export type Standing =
  | {
      readonly phase: 'founding';
      readonly diskId: string;
      /** The disks that it has heard of; null before every node has answered. */
      readonly founders: Founders | null;
    }
  | ({ readonly phase: 'member'; readonly founders: Founders } & ClusterKey);

export type FoundingStep =
  /** Asks again later. */
  | { readonly type: 'wait'; readonly for: readonly NodeId[] }
  | { readonly type: 'announce'; readonly founders: Founders }
  /** Becomes a member of the cluster that begins with these disks. */
  | { readonly type: 'found'; readonly founders: Founders }
  /**
   * Becomes a member of the cluster of another node. A replaced node is a new incarnation, which does not
   * vote until the others have admitted it.
   */
  | { readonly type: 'join'; readonly member: NodeId; readonly as: 'founder' | 'replaced' };

export type OwnStanding = Extract<Standing, { phase: 'founding' }> | { readonly phase: 'lost' };

/**
 * What a node that is no member does next. `others` has every other node, and undefined for those that did
 * not answer. They were asked after this node had announced `own`. The phase `lost` is a log without an
 * identity: this node was a member, and cannot prove of which cluster.
 */
export function foundingStep(
  id: NodeId,
  own: OwnStanding,
  others: ReadonlyMap<NodeId, Standing | undefined>,
): FoundingStep {
  const answers = [...others];
  const members = answers.flatMap(([other, standing]) =>
    standing?.phase === 'member' ? [{ other, ...standing }] : [],
  );
  const [member] = members;
  if (member !== undefined) {
    const strangers = members.filter((one) => !isSameCluster(one, member));
    // Only an operator knows which of two clusters is the right one.
    if (strangers.length > 0) return { type: 'wait', for: members.map(({ other }) => other) };
    const isFounder = own.phase === 'founding' && member.founders[id] === own.diskId;
    return { type: 'join', member: member.other, as: isFounder ? 'founder' : 'replaced' };
  }
  if (own.phase === 'lost') return { type: 'wait', for: [...others.keys()] };
  const silent = answers.filter(([, standing]) => standing === undefined);
  // One of them may be a member, and the only one that still has an acknowledged entry.
  if (silent.length > 0) return { type: 'wait', for: silent.map(([other]) => other) };
  const founding = answers.flatMap(([other, standing]) =>
    standing?.phase === 'founding' ? [{ other, ...standing }] : [],
  );
  const disks = [{ other: id, diskId: own.diskId }, ...founding];
  disks.sort((one, next) => (one.other < next.other ? -1 : 1));
  const founders = Object.fromEntries(disks.map(({ other, diskId }) => [other, diskId]));
  if (!isSame(own.founders, founders)) return { type: 'announce', founders };
  const late = founding.filter((one) => !isSame(one.founders, founders));
  if (late.length > 0) return { type: 'wait', for: late.map(({ other }) => other) };
  return { type: 'found', founders };
}

export function isSameCluster(one: ClusterKey, other: ClusterKey): boolean {
  return one.clusterId === other.clusterId && one.lineage === other.lineage;
}

function isSame(one: Founders | null, other: Founders): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}
