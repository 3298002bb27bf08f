/**
 * Who the members are: as the committed log says, and as it may say once a change is complete. Nodes
 * that have left, or have not joined yet, count for nothing.
 */
import type { Membership, NodeId } from '../../../server/raft/types.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { isMajority } from '../../server/raft/invariants.js';
import type { Monitor } from './monitor.js';

export class Electorate {
  /** The voters that an operator has asked for, until it is known what became of that. */
  wanted: readonly NodeId[] | null = null;
  readonly #nodes: readonly SimulatedNode[];
  readonly #monitor: Monitor;

  constructor(nodes: readonly SimulatedNode[], monitor: Monitor) {
    this.#nodes = nodes;
    this.#monitor = monitor;
  }

  /** With learners. */
  get members(): readonly SimulatedNode[] {
    const { members } = this.#monitor.membership;
    return this.#nodes.filter((node) => members.some(({ id }) => id === node.id));
  }

  get voters(): readonly SimulatedNode[] {
    const { voters } = this.#monitor.membership;
    return this.#nodes.filter(({ id }) => voters.includes(id));
  }

  /** Whether these nodes decide, in the order of their ids, and no others with them. */
  isInForce(ids: readonly NodeId[]): boolean {
    const { voters, previousVoters } = this.#monitor.membership;
    return previousVoters.length === 0 && voters.join() === ids.join();
  }

  /** No change is under way, or may be. */
  get isSettled(): boolean {
    const { membership, laterMemberships } = this.#monitor;
    const isPending = membership.previousVoters.length > 0 || laterMemberships.length > 0;
    return this.wanted === null && !isPending;
  }

  /** Whether these nodes can go on alone, also if a change is completed or given up meanwhile. */
  areEnough(has: (node: SimulatedNode) => boolean): boolean {
    const { membership, laterMemberships } = this.#monitor;
    const possible: Membership[] = [membership, ...laterMemberships];
    if (this.wanted !== null) possible.push({ ...membership, voters: this.wanted });
    const ids = new Set(this.#nodes.filter(has).map(({ id }) => id));
    return possible.every((one) => isMajority(one, (id) => ids.has(id)));
  }
}
