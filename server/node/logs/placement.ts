/** Chooses and checks the nodes of a named log. */
import { Zones } from '../../../common/zones.js';
import { LogLogError } from '../../../proto/errors.js';
import type { LogHost } from '../../../proto/logs.js';
import { replicasPerNodeMax } from '../../../proto/logs.js';
import type { Catalogue } from '../../log/catalogue.js';
import { heldBy, namedLogsIn } from '../../log/catalogue.js';
import type { NodeId } from '../../raft/types.js';

export const replicaCounts: readonly number[] = [1, 3, 5];

/** Throws INVALID_ARGUMENT. */
export function checkReplicaCount(count: number): void {
  if (replicaCounts.includes(count)) return;
  throw new LogLogError('INVALID_ARGUMENT', `a log has 1, 3 or 5 replicas, got ${count}`);
}

export class Placement {
  readonly #catalogue: Catalogue;
  readonly #nodes: readonly LogHost[];
  readonly #owner: string | undefined;

  constructor(catalogue: Catalogue, nodes: readonly LogHost[], owner: string | undefined) {
    this.#catalogue = namedLogsIn(catalogue);
    this.#nodes = nodes;
    this.#owner = owner;
  }

  /** The nodes that can take a replica now, least loaded first. */
  get candidates(): NodeId[] {
    return this.#nodes
      .filter((node) => this.#problemOf(node) === undefined)
      .map(({ id }) => id)
      .toSorted((a, b) => this.#loadOf(a) - this.#loadOf(b));
  }

  /** If too few nodes are reachable, a minority of the replicas goes to nodes that are down. */
  choose(count: number): NodeId[] {
    const { candidates } = this;
    const zones = new Zones(this.#nodes);
    if (candidates.length >= count) return zones.spread([], candidates, count).toSorted();
    const absent = this.#absentCandidates(count);
    if (candidates.length > count / 2 && candidates.length + absent.length >= count)
      return zones.spread(candidates, absent, count).toSorted();
    const problems = this.#nodes.flatMap((node) => this.#problemOf(node) ?? []);
    const transient = problems.filter(({ code }) => code === 'UNAVAILABLE').length;
    const reasons = problems.map(({ message }) => `; ${message}`).join('');
    throw new LogLogError(
      candidates.length + transient >= count ? 'UNAVAILABLE' : 'CHANGE_REJECTED',
      `${count} replicas need as many nodes, but only ${candidates.length} can take one${reasons || '; add nodes first'}`,
    );
  }

  /** Returns the nodes sorted. `holders` have the replica already, and may be unreachable. */
  check(wanted: readonly NodeId[], holders: readonly NodeId[] = []): NodeId[] {
    checkReplicaCount(wanted.length);
    if (new Set(wanted).size < wanted.length) {
      throw new LogLogError('INVALID_ARGUMENT', 'the nodes of a log must be distinct');
    }
    for (const id of wanted.filter((each) => !holders.includes(each))) {
      const node = this.#nodes.find((each) => each.id === id);
      if (node === undefined) {
        const known = this.#nodes.map((each) => each.id).join(', ');
        const reason = `cluster has no node ${JSON.stringify(id.slice(0, 64))}; its nodes are ${known}`;
        throw new LogLogError('UNKNOWN_NODE', reason);
      }
      const problem = this.#problemOf(node);
      if (problem !== undefined) throw problem;
    }
    return wanted.toSorted();
  }

  /** A node that is down does not report its services, so it cannot take a log that has an owner. */
  #absentCandidates(count: number): NodeId[] {
    const down = this.#nodes.filter(({ reachable }) => !reachable).map(({ id }) => id);
    if (this.#owner !== undefined || this.#nodes.length - down.length >= count) return [];
    return down
      .filter((id) => this.#loadOf(id) < replicasPerNodeMax)
      .toSorted((a, b) => this.#loadOf(a) - this.#loadOf(b));
  }

  #loadOf(id: NodeId): number {
    return heldBy(this.#catalogue, id).length;
  }

  #problemOf({ id, reachable, services }: LogHost): LogLogError | undefined {
    if (this.#loadOf(id) >= replicasPerNodeMax) {
      const reason = `${id} has reached the limit of ${replicasPerNodeMax} replicas`;
      return new LogLogError('CHANGE_REJECTED', reason, { limit: replicasPerNodeMax });
    }
    if (!reachable) return new LogLogError('UNAVAILABLE', `${id} is unreachable`);
    if (this.#owner === undefined || services.includes(this.#owner)) return undefined;
    return new LogLogError('UNAVAILABLE', `${id} does not run ${this.#owner}`);
  }
}
