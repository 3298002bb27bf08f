/** What the faults, the clients and the checks of one run share. */
import type { SimulatedCluster, SimulatedNode } from '../../../testing/simulated-cluster.js';
import { Archive } from './archive.js';
import { BucketMonitor } from './bucket-monitor.js';
import type { Target } from './plan.js';
import { Dice } from './dice.js';
import { Electorate } from './electorate.js';
import type { Monitor } from './monitor.js';
import type { Plan } from './plan.js';
import { Losses } from './losses.js';
import { Supervisor } from './supervisor.js';
import type { Story } from './story.js';

export class World {
  readonly cluster: SimulatedCluster;
  readonly plan: Plan;
  readonly story: Story;
  readonly monitor: Monitor;
  readonly electorate: Electorate;
  readonly supervisor: Supervisor;
  readonly losses: Losses;
  readonly dice: Dice;
  readonly archive = new Archive();
  /** Undefined in a run without the `archive` option. */
  readonly bucket: BucketMonitor | undefined;
  /** How often each fault was really injected. */
  readonly counts: Record<string, number> = {};
  /** Machines that lost power, and processes that were killed. */
  crashes = 0;
  /** The faults are over; whoever changes the members has to stop. */
  isEnding = false;
  /** Changes of the members that were completed. */
  memberChanges = 0;
  readonly #heals = new Set<() => void>();

  constructor(cluster: SimulatedCluster, plan: Plan, story: Story, monitor: Monitor) {
    this.cluster = cluster;
    this.plan = plan;
    this.story = story;
    this.monitor = monitor;
    this.dice = new Dice(plan.seed).stream('world');
    this.electorate = new Electorate(cluster.nodes, monitor);
    this.supervisor = new Supervisor(this);
    this.losses = new Losses(this);
    const { archive: url } = plan.node;
    this.bucket = url === undefined ? url : new BucketMonitor(this, cluster.objectStore(url));
  }

  get nodes(): readonly SimulatedNode[] {
    return this.cluster.nodes;
  }

  /** The target of a fault; the last node that led counts as the leader. */
  target(target: Target): SimulatedNode {
    const index = target === 'leader' ? this.monitor.leaderIndex : target;
    return this.node(index);
  }

  node(index: number): SimulatedNode {
    const node = this.nodes[index % this.nodes.length];
    if (node === undefined) throw new Error('a cluster has nodes');
    return node;
  }

  after(delayMs: number, run: () => void): void {
    this.cluster.clock.after(delayMs, run);
  }

  /** Undoes what a fault did: after this time, or before it at `healAll`. */
  healAfter(delayMs: number, heal: () => void): void {
    this.#heals.add(heal);
    this.after(delayMs, () => {
      if (this.#heals.delete(heal)) heal();
    });
  }

  /** No fault is there that has not healed, and no member is down. */
  get isUndisturbed(): boolean {
    const areUp = this.electorate.members.every((node) => node.reachable !== undefined);
    return this.#heals.size === 0 && areUp;
  }

  healAll(): void {
    for (const heal of this.#heals) heal();
    this.#heals.clear();
  }

  /** Whether clients have to be served in the end, and told nothing that no fault explains. */
  get isDemanding(): boolean {
    return this.plan.mode === 'survive';
  }

  say(what: string): void {
    this.story.say(what);
  }
}
