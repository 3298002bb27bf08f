/** The members of a log, and the address at which this client reaches each. */
import type { ChangeMembersReply } from '../../proto/service.js';
import type { NodeAddress } from '../../proto/node-status.js';

export class MemberAddresses {
  /** The newest member list, with the advertised addresses. Empty until a node has answered. */
  nodes: readonly NodeAddress[] = [];
  readonly #isReachable: (id: string) => boolean;
  readonly #known = new Map<string, string>();
  /** The commit offset of the node that supplied the list. */
  #listOffset = 0;

  constructor(isReachable: (id: string) => boolean) {
    this.#isReachable = isReachable;
  }

  get all(): string[] {
    return [...this.#known.values()];
  }

  of(id: string): string | undefined {
    return this.#known.get(id);
  }

  isAdvertised(address: string): boolean {
    return this.nodes.some((node) => node.address === address);
  }

  nodesAt(address: string): string[] {
    return [...this.#known.keys()].filter((id) => this.of(id) === address);
  }

  /** A node that was removed, or has been down, knows an outdated list. */
  noteList({ nodes, commitOffset }: ChangeMembersReply): void {
    if (commitOffset < this.#listOffset) return;
    this.nodes = nodes;
    this.#listOffset = commitOffset;
  }

  /** Accepts the next list, whatever its offset. */
  distrustList(): void {
    this.#listOffset = 0;
  }

  /** A node keeps the address at which it is reachable, whatever others advertise. */
  noteAddress(id: string, address: string): void {
    if (!this.#isReachable(id)) this.#known.set(id, address);
  }

  /** Forgets and returns the nodes that are neither listed nor reachable. */
  removeFormer(): string[] {
    const former = [...this.#known.keys()].filter(
      (id) => !this.#isReachable(id) && !this.nodes.some((node) => node.id === id),
    );
    for (const id of former) this.#known.delete(id);
    return former;
  }
}
