/**
 * How much may be taken from the nodes. A node that forgets what it has promised costs a quorum its
 * word when too many do at a time; corruption costs nothing while one good copy of each batch stays.
 */
import type { LogLogService } from '../../../proto/service.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import type { World } from './world.js';

/** A node that has come back this late with what nobody knows it lacks will not be noticed. */
const noticeMsMax = 120_000;

interface Lapse {
  /** Of the log that it has to have again. */
  readonly endOffset: number;
  /** That ran then. */
  readonly process: LogLogService | undefined;
}

export class Losses {
  readonly #world: World;
  /** Nodes that forgot. */
  readonly #forgetful = new Map<SimulatedNode, Lapse>();
  readonly #corrupt = new Set<SimulatedNode>();
  /** Nodes whose disks are still to lose something. */
  readonly #doomed = new Set<SimulatedNode>();
  /** What only a peer can notice, as long as it runs and remembers: until when that takes. */
  #hidden: { readonly node: SimulatedNode; readonly untilMs: number } | null = null;

  constructor(world: World) {
    this.#world = world;
  }

  /** At most a minority at a time, and none while copies are bad elsewhere. */
  mayForget(node: SimulatedNode): boolean {
    if (!this.#world.isDemanding) return true;
    this.#review();
    const { electorate } = this.#world;
    const areOthersWhole = this.#membersIn(this.#corrupt).every((one) => one === node);
    return (
      areOthersWhole && electorate.areEnough((one) => one !== node && !this.#forgetful.has(one))
    );
  }

  /** Whether the others are there, undisturbed, and remember all that the node has said. */
  mayForgetUnnoticed(node: SimulatedNode): boolean {
    const { electorate, monitor, isUndisturbed } = this.#world;
    const { isSettled, members } = electorate;
    if (!isSettled || !members.includes(node)) return false;
    if (!isUndisturbed || !this.isEverythingWhole || !this.mayForget(node)) return false;
    return members.every((one) => monitor.isCaughtUp(one));
  }

  forget(node: SimulatedNode): void {
    this.#world.monitor.distrust(node, 'forgetful');
    const { committedEnd } = this.#world.monitor;
    this.#forgetful.set(node, { endOffset: committedEnd, process: node.reachable });
  }

  /** The same, where the node itself cannot know: no other fault comes until it does. */
  forgetUnnoticed(node: SimulatedNode): void {
    this.forget(node);
    const untilMs = this.#world.cluster.clock.monotonicMs() + noticeMsMax;
    this.#hidden = { node, untilMs };
  }

  /** Its disk will lie, and it counts as good no sooner than that is over. */
  doom(node: SimulatedNode): void {
    this.forgetUnnoticed(node);
    this.#doomed.add(node);
  }

  endDoom(node: SimulatedNode): void {
    this.#doomed.delete(node);
  }

  get isNothingHidden(): boolean {
    if (this.#hidden === null) return true;
    this.#review();
    const { node, untilMs } = this.#hidden;
    if (!this.#forgetful.has(node)) {
      this.#hidden = null;
      return true;
    }
    const { cluster, monitor } = this.#world;
    if (cluster.clock.monotonicMs() < untilMs) return false;
    this.#hidden = null;
    if (monitor.isCaughtUp(node)) {
      // What a misdirected write has hit may lie where nothing is read before the scrubber does.
      this.#forgetful.delete(node);
      this.#corrupt.add(node);
    } else {
      monitor.report(`${node.id} has not come back in ${noticeMsMax} ms`);
    }
    return true;
  }

  /** No member lacks anything that others would have to give it. */
  get isEverythingWhole(): boolean {
    this.#review();
    return this.#membersIn(this.#forgetful.keys(), this.#corrupt).length === 0;
  }

  /** The node has left the cluster and got a new disk, to join it again. */
  replace(node: SimulatedNode): void {
    this.#world.monitor.renew(node);
    this.#forgetful.delete(node);
    this.#corrupt.delete(node);
  }

  /** Each segment has one node that keeps a good copy. Without a need to survive, none has. */
  mayRot(node: SimulatedNode, segmentBase: number): boolean {
    const { isDemanding, electorate, plan, monitor } = this.#world;
    if (!isDemanding) return true;
    this.#review();
    const { isSettled, voters } = electorate;
    const segment = Math.floor(segmentBase / (plan.node.segmentBytesMax ?? 1));
    const keeper = voters[segment % voters.length];
    // Other voters would have other keepers.
    if (!isSettled || keeper === undefined || node === keeper) return false;
    return this.#membersIn(this.#forgetful.keys()).length === 0 && monitor.isCaughtUp(keeper);
  }

  corrupt(node: SimulatedNode): void {
    this.#world.monitor.distrust(node, 'corrupt');
    this.#corrupt.add(node);
  }

  #membersIn(...nodes: readonly Iterable<SimulatedNode>[]): SimulatedNode[] {
    const { members } = this.#world.electorate;
    return nodes.flatMap((some) => [...some]).filter((node) => members.includes(node));
  }

  /** A node counts again once it has everything that is committed, without corruption. */
  #review(): void {
    const { monitor } = this.#world;
    for (const [node, { endOffset, process }] of this.#forgetful) {
      // What a process keeps in memory it misses only when it starts again.
      if (node.reachable === process || this.#doomed.has(node)) continue;
      if (monitor.isWhole(node, endOffset)) this.#forgetful.delete(node);
    }
    for (const node of this.#corrupt) {
      if (monitor.isWhole(node, monitor.committedEnd)) this.#corrupt.delete(node);
    }
  }
}
