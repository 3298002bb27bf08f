/**
 * Plans the moves of `loglog logs rebalance` and `drain`, and those of a growing application. Load is the number of
 * replicas on a node. The spread of each log over zones comes before the load.
 */
import { Zones } from './zones.js';
import { LogLogError } from '../proto/errors.js';
import type { ListLogsReply, LogHost, LogInfo } from '../proto/logs.js';
import { missingBytes, replicasPerNodeMax } from '../proto/logs.js';

/** `from` equals `to` for a move that is in progress already. */
export interface Move {
  readonly name: string;
  readonly from: readonly string[];
  readonly to: readonly string[];
}

export interface Plan {
  /** To be run in order, one at a time. */
  readonly moves: readonly Move[];
  /** What prevents the moves from reaching the goal. */
  readonly problems: readonly string[];
}

type Cluster = Pick<ListLogsReply, 'logs' | 'nodes'>;

/** Grows logs that lack replicas, spreads them over zones, then evens out the load. Logs on unreachable nodes stay where they are. */
export function planRebalance(cluster: Cluster): Plan {
  const layout = new Layout(cluster, []);
  const movable = cluster.logs.filter(
    ({ state, nodes }) => state !== 'creating' && nodes.every((id) => layout.isReachable(id)),
  );
  for (const log of movable) if (log.state === 'moving') layout.move(log, log.nodes);
  while (movable.some((log) => grow(layout, log)) || improve(layout, movable));
  const problems = nodeIds(cluster)
    .filter((id) => !layout.isReachable(id))
    .map((id) => `${id} is unreachable; start it, or drain and remove it`);
  return { moves: layout.moves, problems };
}

/** Only grows `logs`, as far as the reachable nodes allow. */
export function planGrowth(cluster: Cluster, logs: readonly LogInfo[]): readonly Move[] {
  const layout = new Layout(cluster, []);
  while (logs.some((log) => grow(layout, log)));
  return layout.moves;
}

/** Never reduces the number of replicas. Throws UNKNOWN_NODE. */
export function planDrain(cluster: Cluster, drained: readonly string[]): Plan {
  const known = nodeIds(cluster);
  const unknown = drained.find((id) => !known.includes(id));
  if (unknown !== undefined) {
    throw new LogLogError(
      'UNKNOWN_NODE',
      `cluster has no node ${unknown}; its nodes are ${known.join(', ')}`,
    );
  }
  const layout = new Layout(cluster, drained);
  const problems: string[] = [];
  const affected = cluster.logs.filter(({ replicas }) =>
    replicas.some(({ node }) => drained.includes(node)),
  );
  // The logs with the fewest alternatives choose first.
  affected.sort((a, b) => layout.candidates(a).length - layout.candidates(b).length);
  for (const log of affected) {
    const staying = log.nodes.filter((id) => !drained.includes(id));
    const to = layout.zones.spread(staying, layout.candidates(log), log.nodes.length);
    const problem = drainProblem(layout, log, to);
    if (problem === undefined) layout.move(log, to);
    else problems.push(`log ${log.name} ${problem}`);
  }
  return { moves: layout.moves, problems };
}

function drainProblem(layout: Layout, log: LogInfo, to: readonly string[]): string | undefined {
  const { state, nodes, leader, owner } = log;
  if (state === 'creating') return 'is still being created';
  const reachable = nodes.filter((id) => layout.isReachable(id));
  if (leader === undefined && 2 * reachable.length <= nodes.length) {
    return 'has no quorum; start its nodes, or recover it';
  }
  if (to.length === nodes.length) return undefined;
  const service = owner === undefined ? '' : ` that runs ${owner}`;
  return `needs another reachable node${service}; start or add one (a node holds at most ${replicasPerNodeMax} replicas, and needs disk space for each), or keep fewer replicas with 'loglog logs move'`;
}

/** Adds two replicas, because their number is odd. Returns whether it has. */
function grow(layout: Layout, log: LogInfo): boolean {
  const nodes = layout.nodesOf(log);
  if (nodes.length >= log.replicaCount) return false;
  const { zones } = layout;
  const candidates = layout.candidates(log);
  const grown = zones.spread(nodes, candidates, nodes.length + 2);
  if (grown.length < nodes.length + 2) return false;
  const canBeSafe = (count: number): boolean =>
    zones.critical(zones.spread([], [...nodes, ...candidates], count)) === undefined;
  // Three replicas in three zones are more available than five of which three share a zone.
  if (nodes.length > 1 && canBeSafe(nodes.length) && !canBeSafe(grown.length)) return false;
  layout.move(log, grown);
  return true;
}

/**
 * Moves one replica out of a shared zone, or else across the largest difference in load. Returns whether there was one
 * to move. Each move reduces the pairs of replicas that share a zone, or keeps them and evens the load, so a plan ends.
 */
function improve(layout: Layout, logs: readonly LogInfo[]): boolean {
  const { zones } = layout;
  const options = logs.flatMap((log) => {
    const nodes = layout.nodesOf(log);
    const candidates = layout.candidates(log);
    return nodes.flatMap((source) => {
      const staying = nodes.filter((id) => id !== source);
      const to = zones.spread(staying, candidates, nodes.length);
      const target = to[staying.length];
      if (target === undefined) return [];
      const spread = zones.sharing(source, staying) - zones.sharing(target, staying);
      const gain = layout.loadOf(source) - layout.loadOf(target);
      // Moving the leader's replica pauses appends for a leadership transfer.
      const cost = Number(source === log.leader);
      return spread > 0 || (spread === 0 && gain >= 2) ? [{ log, to, spread, gain, cost }] : [];
    });
  });
  const [best] = options.toSorted(
    (a, b) => b.spread - a.spread || b.gain - a.gain || a.cost - b.cost,
  );
  if (best !== undefined) layout.move(best.log, best.to);
  return best !== undefined;
}

/** After a recovery of the default log, a named log may list nodes that are no longer members. */
function nodeIds({ nodes, logs }: Cluster): string[] {
  const holders = logs.flatMap(({ replicas }) => replicas.map(({ node }) => node));
  return [...new Set([...nodes.map(({ id }) => id), ...holders])];
}

/** Where the replicas are after the moves planned so far. */
class Layout {
  readonly moves: Move[] = [];
  readonly zones: Zones;
  readonly #reachable: readonly LogHost[];
  readonly #excluded: readonly string[];
  readonly #moved = new Map<LogInfo, readonly string[]>();
  readonly #loads = new Map<string, number>();
  /** What the planned moves copy to each node. */
  readonly #incomingBytes = new Map<string, number>();

  constructor({ logs, nodes }: Cluster, excluded: readonly string[]) {
    this.zones = new Zones(nodes);
    this.#reachable = nodes.filter(({ reachable }) => reachable);
    this.#excluded = excluded;
    for (const log of logs) this.#count(log, 1);
  }

  isReachable(id: string): boolean {
    return this.#reachable.some((node) => node.id === id);
  }

  nodesOf(log: LogInfo): readonly string[] {
    return this.#moved.get(log) ?? log.nodes;
  }

  loadOf(id: string): number {
    return this.#loads.get(id) ?? 0;
  }

  /** The nodes that can take another replica of the log, least loaded first. */
  candidates(log: LogInfo): string[] {
    const taken = [...this.nodesOf(log), ...this.#excluded];
    return this.#reachable
      .filter(({ services }) => log.owner === undefined || services.includes(log.owner))
      .filter((node) => this.#hasSpace(node, log))
      .map(({ id }) => id)
      .filter((id) => !taken.includes(id) && this.loadOf(id) < replicasPerNodeMax)
      .toSorted((a, b) => this.loadOf(a) - this.loadOf(b));
  }

  move(log: LogInfo, nodes: readonly string[]): void {
    const to = nodes.toSorted();
    this.moves.push({ name: log.name, from: this.nodesOf(log), to });
    for (const id of to.filter((each) => !this.nodesOf(log).includes(each))) {
      this.#incomingBytes.set(
        id,
        (this.#incomingBytes.get(id) ?? 0) + missingBytes(log.replicas, id),
      );
    }
    this.#count(log, -1);
    this.#moved.set(log, to);
    this.#count(log, 1);
  }

  #hasSpace({ id, availableBytes = Infinity }: LogHost, log: LogInfo): boolean {
    return missingBytes(log.replicas, id) + (this.#incomingBytes.get(id) ?? 0) < availableBytes;
  }

  #count(log: LogInfo, change: number): void {
    const holders = this.#moved.get(log) ?? log.replicas.map(({ node }) => node);
    for (const id of holders) this.#loads.set(id, this.loadOf(id) + change);
  }
}
