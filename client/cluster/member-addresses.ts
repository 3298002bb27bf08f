/** The members of a log, and the address at which this client reaches each. */
import type { Logger } from '../../common/logger.js';
import { withKind } from '../../common/logger.js';
import type { ChangeMembersReply } from '../../proto/service.js';
import type { NodeAddress } from '../../proto/node-status.js';

interface KnownAddress {
  readonly address: string;
  /** Whether the node itself has answered there, and not failed since. */
  isProven: boolean;
}

export class MemberAddresses {
  /** The newest member list, with the advertised addresses. Empty until a node has answered. */
  nodes: readonly NodeAddress[] = [];
  readonly #logger: Logger;
  readonly #known = new Map<string, KnownAddress>();
  /** The commit offset of the node that supplied the list. */
  #listOffset = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  get all(): string[] {
    return [...this.#known.values()].map(({ address }) => address);
  }

  of(id: string): string | undefined {
    return this.#known.get(id)?.address;
  }

  isProven(id: string): boolean {
    return this.#known.get(id)?.isProven === true;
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

  /** Notes an address that another node has reported. A proven one takes precedence. */
  suggest(id: string, address: string): void {
    if (!this.isProven(id)) this.#known.set(id, { address, isProven: false });
  }

  prove(id: string, address: string): void {
    if (this.isProven(id)) return;
    this.#known.set(id, { address, isProven: true });
    this.#logger.info({ node: id, address }, 'connected to a node');
  }

  /** The node did not answer at its address, so another address may replace it. */
  disprove(id: string, reason: string): void {
    const known = this.#known.get(id);
    if (known?.isProven !== true) return;
    known.isProven = false;
    const fields = withKind('routine', { node: id, address: known.address, reason });
    this.#logger.warn(fields, 'lost the connection to a node');
  }

  /** Forgets and returns the nodes that are neither listed nor answering. */
  removeFormer(): string[] {
    const former = [...this.#known.keys()].filter(
      (id) => !this.isProven(id) && !this.nodes.some((node) => node.id === id),
    );
    for (const id of former) this.#known.delete(id);
    return former;
  }
}
